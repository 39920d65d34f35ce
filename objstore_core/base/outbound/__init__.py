"""HTTP requests to outside services: one policy, and how each client library is given it."""
