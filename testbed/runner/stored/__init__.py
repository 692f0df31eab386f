"""Shows, repeats and extends a stored result.

`stored_outcome` rebuilds a command's output, and `later_claims` attaches new claims to it.
`repetition` stores what reproduces a result, and `extension` plans the runs of `--extend`.
`stored_result` compares a repeat or an extension with the manifest, and `network_changes` describes
the differences between their networks. `stored_files` finds the user's files or makes a working
copy, and `command_inputs` chooses which of them a command reads.
"""
