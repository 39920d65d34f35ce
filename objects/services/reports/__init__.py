"""Reports on durability, usage and access, which change nothing."""
