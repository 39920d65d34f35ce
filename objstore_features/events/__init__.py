"""Bucket notifications: targets, the delivery queue, and replay from the change feed."""
