"""Server access logs: one line per request, buffered until it is delivered."""
