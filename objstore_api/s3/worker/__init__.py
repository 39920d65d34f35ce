"""What a gateway worker reports about itself: readiness, write health and the access log."""
