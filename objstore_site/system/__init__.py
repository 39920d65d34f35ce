"""Operating system helpers that know nothing of a store's home."""
