"""Installs the database's tables and functions."""
