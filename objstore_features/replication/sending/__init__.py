"""Sending a link's backlog to its destination, and comparing both sides."""
