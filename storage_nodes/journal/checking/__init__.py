"""Checks the database against its own indexes and against the journal."""
