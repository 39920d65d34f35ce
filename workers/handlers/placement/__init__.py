"""Following changes of the cluster: drains, rebalancing and the default policy."""
