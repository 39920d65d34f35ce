"""The seeded life of one store, from MinIO's volume to a cluster. See docs/testing.md."""
