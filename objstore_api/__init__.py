"""The APIs and the dashboard. Each authenticates a request, calls one service and renders."""
