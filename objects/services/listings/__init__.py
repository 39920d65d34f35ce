"""Listing and searching a bucket, now or at an earlier time."""
