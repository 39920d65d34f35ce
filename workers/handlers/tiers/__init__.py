"""Moving versions between tiers, and maintaining remote copies."""
