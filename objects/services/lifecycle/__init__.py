"""Applying lifecycle rules: which versions are due, expiring them, and the dry run."""
