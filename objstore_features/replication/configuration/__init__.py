"""A bucket's replication rules, and their status as its users see it."""
