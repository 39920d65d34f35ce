"""Replication to other buckets, regions and S3 servers."""
