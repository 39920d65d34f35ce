"""Settings, entry points, and running hosts and clusters: start-up, failover, recovery and keys."""

from objstore_core.base.isolation import pin_packages

pin_packages()
