"""The REST API on the console port."""
