"""Uploads that hold the pieces of a large replica, import or moving version."""

# No S3 request can set it.
STAGED_HEADER = "x-objstore-staged"
