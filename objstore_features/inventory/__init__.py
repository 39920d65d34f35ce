"""Inventory reports: scheduled lists of the objects of a bucket, written to another."""
