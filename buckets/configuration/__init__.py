"""Bucket configuration as typed, validated values. S3's XML and REST's JSON encode these."""
