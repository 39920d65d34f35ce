"""Management commands of the kms application."""
