"""The write path: pack segments for small bodies, dedicated segments for large ones."""
