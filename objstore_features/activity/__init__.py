"""A bounded history of traffic, failed requests and used capacity, for the dashboard."""
