"""Audit trails of buckets: chaining their records, delivering them, and verifying the result."""
