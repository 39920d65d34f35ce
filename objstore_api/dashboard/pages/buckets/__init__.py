"""The pages of buckets, their objects and their settings."""
