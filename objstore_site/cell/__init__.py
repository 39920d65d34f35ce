"""The cell port: the process that serves other cells of the namespace."""
