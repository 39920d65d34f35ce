"""`make cluster-test`: three hosts in network namespaces, failing under load."""
