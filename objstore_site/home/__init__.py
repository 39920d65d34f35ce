"""The layout of a store's home directory, and the records in it."""
