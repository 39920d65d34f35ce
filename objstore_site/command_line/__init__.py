"""The list of commands, and what derives from it: help, completion and the reference."""
