"""The `cdn` command."""
