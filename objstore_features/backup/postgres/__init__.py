"""Running PostgreSQL's own tools against the primary and against restored copies."""
