"""Key names, and the forms in which S3 clients write them."""

import re

# Wraps the data keys of SSE-S3. It is created on first use.
DEFAULT_KEY = "default"
KEY_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}")
MAX_KEY_ID_LENGTH = 2048

_KEY_ID = re.compile(
    rf"(?:arn:[a-z-]+:kms:[a-z0-9-]*:[0-9]*:(?:key|alias)/|alias/|arn:aws:kms:)?({KEY_NAME.pattern})"
)


def name_of(key_id: str) -> str | None:
    """The name in `NAME`, `alias/NAME` or an ARN of AWS or MinIO; None for any other form."""
    if len(key_id) > MAX_KEY_ID_LENGTH:
        return None
    if key_id.endswith("alias/aws/s3"):
        key_id = key_id.removesuffix("aws/s3") + DEFAULT_KEY
    match = _KEY_ID.fullmatch(key_id)
    return match[1] if match else None
