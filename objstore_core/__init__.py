"""Keeps a user's packages from replacing ours, many of which have common names such as `core`."""
