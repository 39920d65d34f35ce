"""Migrations of the activity history."""
