"""Writing, reading, deleting and changing single versions."""
