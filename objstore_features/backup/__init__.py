"""Database backups: base backups, archived WAL, retention and restore."""
