"""Failing buckets over to their other copies, by a command or under leases."""
