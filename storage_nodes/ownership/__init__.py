"""Which instance of a store may change its tiers, replicas and backups."""
