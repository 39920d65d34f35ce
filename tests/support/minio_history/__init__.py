"""Seeded histories written through real MinIO releases, and what those then serve."""
