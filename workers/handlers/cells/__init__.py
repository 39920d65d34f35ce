"""Jobs that work with other cells of the namespace."""
