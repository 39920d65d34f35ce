"""Restoring the database of a home from a backup."""
