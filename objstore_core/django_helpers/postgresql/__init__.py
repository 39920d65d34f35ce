"""Django's PostgreSQL backend for a cluster whose primary can move."""
