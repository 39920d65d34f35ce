"""A condition key that says why the store asks about an action which the request does not name.

Translated MinIO policies use it to allow what MinIO does without asking.
"""

KEY = "objstore:purpose"

# s3:ListBucket, to tell a caller who may read a key that it does not exist.
MISSING_KEY = "missing-key"
# s3:GetObjectTagging, to copy an object with its tags.
COPY = "copy"
# s3:ListAllMyBuckets, to show only the buckets that the caller may list.
USABLE_BUCKETS = "usable-buckets"


def condition(purpose: str) -> dict[str, dict[str, list[str]]]:
    """The Condition element that holds only for this purpose."""
    return {"StringEquals": {KEY: [purpose]}}
