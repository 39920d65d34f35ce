"""Segments and shards on drives: placement, coding, shard stores, nodes and their health."""

from objstore_core.base.isolation import pin_packages

pin_packages()
