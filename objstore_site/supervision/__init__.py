"""Starts child processes, restarts them and stops them."""
