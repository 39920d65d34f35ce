"""Reads the drives of a stopped MinIO, and never writes to them. Start at `volume.open_volume`."""
