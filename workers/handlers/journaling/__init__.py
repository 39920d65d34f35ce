"""Writing the metadata journal to the drives."""
