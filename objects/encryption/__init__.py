"""Encryption at rest. See docs/formats/encryption.md."""
