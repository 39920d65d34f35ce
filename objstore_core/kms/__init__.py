"""Named keys that wrap the data keys of encrypted objects."""
