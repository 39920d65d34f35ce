"""Work on the versions and uploads of buckets."""
