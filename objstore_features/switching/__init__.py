"""Starting on the drives of a stopped MinIO, serving their data, and converting it."""
