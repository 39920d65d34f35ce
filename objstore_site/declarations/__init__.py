"""Declared resources: `objstore apply`, `objstore export`, and what each start creates."""
