"""Finding and repairing damaged or missing shards."""
