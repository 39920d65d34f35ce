"""The nodes and drives of a cluster: inventory, health, placement, registration and status."""

from objstore_core.base.compat import released_name


def __getattr__(name: str) -> object:
    locations = {
        "objstore_compat.renamed": ["drive_by"],
        "storage_nodes.cluster.status": ["drive_line"],
    }
    return released_name(__name__, name, locations)
