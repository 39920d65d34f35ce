"""The metadata journal on the drives, the change feed, and rebuilding a lost database."""
