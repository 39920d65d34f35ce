"""Database upkeep and slow measurements."""
