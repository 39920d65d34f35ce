"""Server access logs: one line per request, delivered as objects into a bucket."""
