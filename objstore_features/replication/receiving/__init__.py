"""Receiving replicas and imported versions, and committing them."""
