"""Purging the caches of CDNs."""
