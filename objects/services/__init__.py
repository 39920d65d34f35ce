"""The operations on objects that every API calls."""
