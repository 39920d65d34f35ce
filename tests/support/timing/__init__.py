"""The wall and CPU time of each test file."""
