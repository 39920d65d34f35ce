"""One namespace over several cells: the directory, forwarding, moves and standbys."""
