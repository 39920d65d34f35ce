"""Helpers that all Django applications share: admin base classes, commands and raw SQL."""
