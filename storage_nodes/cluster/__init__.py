"""The nodes and drives of a cluster: inventory, health, placement, registration and status."""
