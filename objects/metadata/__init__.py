"""Object metadata in PostgreSQL: batched look-ups and commits."""
