"""Automatic failover of the embedded servers: Patroni, etcd, Redis and the agent of each host."""
