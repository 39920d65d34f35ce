"""Replication to other buckets, regions and S3 servers, and imports from other stores."""
