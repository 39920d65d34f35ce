"""MinIO's admin API, mapped onto IAM and the bucket services."""
