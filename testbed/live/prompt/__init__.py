"""Mininet's command line, with commands for gossip.

`launch` opens the prompt, `mininet_cli`, on a topology, or passes a script to `run_script`.
`gossip_commands` defines the commands, and `progress_tables` their output.
"""
