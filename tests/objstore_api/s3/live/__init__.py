"""The S3 API, tested with boto3 and raw requests."""
