"""Migrations of the namespace."""
