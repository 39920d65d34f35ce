"""Streams of events for clients that stay connected, such as `mc watch`."""
