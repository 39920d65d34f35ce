"""Queueing and sending bucket notifications."""
