"""Replication and imports."""
