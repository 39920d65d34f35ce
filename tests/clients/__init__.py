"""Real S3 clients against a live store."""
