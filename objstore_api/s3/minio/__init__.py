"""MinIO's extensions of the S3 API, for programs that were written for it."""
