"""Export, import and rotation of the master key and the node key."""
