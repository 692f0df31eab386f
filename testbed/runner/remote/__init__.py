"""Runs experiments on other machines, over ssh.

The user's machine loads and checks an experiment, judges its results and draws the plots. The
*remote* machine only runs the hosts. Both must have the same code, so they compare a hash of it
before each job.

`machines` is the list of remote machines, and `connection` a verified ssh connection to one of
them. `there` is a script that runs on the remote machine and is sent with each request. `bundle`
packs the code that `setup` sends. `job` is one experiment on the remote machine. Its process does
not depend on a connection, so it continues if the connection breaks. `dispatch` starts jobs,
follows them, and fetches their results.
"""
