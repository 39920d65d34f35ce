"""Management commands of the namespace."""
