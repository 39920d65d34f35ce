"""Tests of a namespace of several cells."""
