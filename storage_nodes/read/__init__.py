"""The read path: verified, hedged reads that reconstruct missing blocks."""
