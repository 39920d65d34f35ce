"""Two joined cells."""
