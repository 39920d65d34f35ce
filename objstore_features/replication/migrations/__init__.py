"""Migrations of the replication application."""
