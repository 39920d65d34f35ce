"""The IAM policy language, for user policies and bucket policies alike."""
