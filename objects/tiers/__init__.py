"""Remote tiers: their backends, and writing and reading remote copies."""
