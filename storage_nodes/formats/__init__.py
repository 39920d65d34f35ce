"""On-disk formats and file names, specified in docs/formats."""
