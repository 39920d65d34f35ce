"""Preparing a store's database before its processes start."""
