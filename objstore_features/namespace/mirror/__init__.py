"""Copies of a bucket in another cell, for moves and standbys."""
