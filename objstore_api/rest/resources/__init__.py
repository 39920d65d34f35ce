"""One module for each resource. Every module here is imported, and registers its own routes."""
