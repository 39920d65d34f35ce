"""The purge API of each kind of CDN."""
