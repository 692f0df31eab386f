"""Decision rules that only built-in claims use."""
