"""Delivering access logs to their target buckets."""
