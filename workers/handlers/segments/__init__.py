"""Sealing, encoding, compacting and collecting segments."""
