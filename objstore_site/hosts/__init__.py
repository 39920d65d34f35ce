"""A cluster of several hosts: founding it, joining it and checking a host."""
