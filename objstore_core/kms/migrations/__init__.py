"""Migrations of the kms application."""
