"""Compares the Python interface of the work tree with that of earlier releases."""
