"""Moving versions between tiers, and managing the tiers."""
