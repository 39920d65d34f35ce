"""The query engine of S3 Select, and the processes that run it."""
