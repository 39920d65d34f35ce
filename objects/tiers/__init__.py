"""Storage tiers: registering classes, moving versions between them, and restoring archives."""
