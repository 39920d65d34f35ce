"""Where backup files are kept: on the drives, in a directory or on a Django storage."""
