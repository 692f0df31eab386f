"""The built-in programs: a TOML file for each, and the scripts that two of them start."""
