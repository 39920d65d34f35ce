"""Changes to object metadata that background jobs make."""
