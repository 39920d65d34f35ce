"""Automatic failover: this site's etcd, and the rounds that hold leases and act on them."""
