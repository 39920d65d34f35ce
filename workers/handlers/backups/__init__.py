"""Database backups."""
