"""Multipart and resumable uploads."""
