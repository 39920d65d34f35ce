"""The campaign of faults on the hosts of a cluster: `make host-campaign`."""
