"""Migrations of inventory reports."""
