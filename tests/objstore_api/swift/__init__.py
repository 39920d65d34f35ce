"""Tests of the Swift API."""
