"""Tests of the APIs and the dashboard."""
