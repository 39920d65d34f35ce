"""A document library that keeps its files in objstore."""
