"""Tiering by access pattern: the levels of INTELLIGENT_TIERING."""
