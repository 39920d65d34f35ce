"""Management commands of the replication application."""
