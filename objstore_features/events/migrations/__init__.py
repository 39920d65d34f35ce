"""Migrations of the events application."""
