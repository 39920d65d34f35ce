"""Parsing an S3 request: target, headers, conditions and body."""
