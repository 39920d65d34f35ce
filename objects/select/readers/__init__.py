"""Readers, which turn the bytes of an object into records."""
