"""Links, their backlog, and the transfers that are in flight."""
