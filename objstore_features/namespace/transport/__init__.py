"""Connections between cells: calls of operations, and forwarded requests."""
