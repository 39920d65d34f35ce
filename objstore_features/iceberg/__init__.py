"""The Iceberg catalog of a bucket."""
