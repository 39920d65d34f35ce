"""The IAM and STS query APIs, which share the S3 port."""
