"""Django's PostgreSQL backend for a primary that can move, and for PostgreSQL 14."""
