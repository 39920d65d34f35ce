"""The in-process store of the REST tests, whose users also speak Swift."""

from tests.rest.conftest import api, bucket, other, s3, site, small_parts, versioned

__all__ = ["api", "bucket", "other", "s3", "site", "small_parts", "versioned"]
