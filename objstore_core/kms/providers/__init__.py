"""Where the versions of a key are kept."""
