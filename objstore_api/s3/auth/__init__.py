"""Authentication of S3 requests, and their authorization through the object services."""
