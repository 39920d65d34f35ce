"""The kinds of destination: a local bucket, another objstore, and a plain S3 server."""
