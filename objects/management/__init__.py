"""Management commands of the objects application."""
