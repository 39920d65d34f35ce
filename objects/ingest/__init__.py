"""Receiving bodies: hashing, verifying and making them durable."""
