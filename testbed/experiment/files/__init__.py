"""Reads files that users bring from Excel, Notepad and other programs.

`text` detects the encoding, `toml` reads documents and names the line of an error, and
`spreadsheet` reads CSV in all common forms.
"""
