"""Reads users' files.

`text` decodes them, `toml` reads documents and names the line of an error, `spreadsheet` reads CSV
in all common forms, `networks` reads network files, and `python_source` parses code. `user_modules`
tracks the modules that a user's code imports, and `private_files` decides which files may be
copied, with the help of `credentials`.
"""
