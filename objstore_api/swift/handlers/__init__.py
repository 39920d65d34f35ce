"""Each handler parses a request, calls the services and renders their result."""
