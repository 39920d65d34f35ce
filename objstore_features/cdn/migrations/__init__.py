"""Migrations of the CDN tables."""
