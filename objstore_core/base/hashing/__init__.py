"""Checksums and MD5."""
