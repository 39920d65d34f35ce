"""The encryption and object lock options of `bucket create` and `bucket set`."""

from __future__ import annotations

import re
from argparse import ArgumentParser, ArgumentTypeError
from dataclasses import replace
from typing import Any

from django.core.management.base import CommandError

from buckets import control
from buckets.configuration.encryption import SSE_KMS, SSE_S3, BucketEncryption
from buckets.configuration.object_lock import MODES, DefaultRetention
from buckets.models import ENABLED
from buckets.values import BucketView
from objstore_core.base.errors import StoreError
from objstore_core.django_helpers.commands import ACTOR, Options

OPTIONS = ("encryption", "kms_key", "object_lock", "default_retention")

_ALGORITHMS = {
    "none": None,
    "sse-s3": SSE_S3,
    "aes256": SSE_S3,
    "sse-kms": SSE_KMS,
    SSE_KMS: SSE_KMS,
}
_RETENTION = re.compile(rf"({'|'.join(MODES)})[:, ] *([0-9]{{1,6}}) *(D|DAYS?|Y|YEARS?)")


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--encryption",
        choices=_ALGORITHMS,
        type=str.lower,
        metavar="{none,sse-s3,sse-kms}",
        help="Default encryption of new objects.",
    )
    parser.add_argument("--kms-key", metavar="NAME", help="The key; implies --encryption sse-kms.")
    parser.add_argument(
        "--object-lock", action="store_true", help="Enable object lock and versioning, for good."
    )
    parser.add_argument(
        "--default-retention",
        type=_checked_retention,
        metavar="MODE:PERIOD",
        help="Retention of new versions, such as governance:30d or compliance:7y; or none.",
    )


def apply(name: str, options: Options) -> None:
    """Call it in a transaction, so that a refused option undoes the others."""
    bucket = control.get(name)
    if options["encryption"] or options["kms_key"]:
        _set_encryption(bucket, _ALGORITHMS[options["encryption"] or SSE_KMS], options["kms_key"])
    retention = options["default_retention"] and _retention(options["default_retention"])
    if retention and not (options["object_lock"] or bucket.object_lock):
        raise CommandError("A default retention needs --object-lock, which cannot be undone.")
    if retention or (options["object_lock"] and not bucket.object_lock):
        control.set_versioning(bucket.id, ENABLED, actor=ACTOR)
        default = retention if isinstance(retention, DefaultRetention) else None
        control.set_object_lock(bucket.id, default, actor=ACTOR)


def describe(name: str) -> dict[str, Any]:
    bucket = control.get(name)
    encryption = bucket.configuration.get(BucketEncryption)
    default = bucket.configuration.get(DefaultRetention)
    period = default and (f"{default.days}d" if default.days else f"{default.years}y")
    return {
        "encryption": encryption and encryption.algorithm,
        "kms_key": encryption and encryption.key_id,
        "object_lock": bucket.object_lock,
        "default_retention": default and f"{default.mode.lower()}:{period}",
    }


def _set_encryption(bucket: BucketView, algorithm: str | None, key: str | None) -> None:
    present = bucket.configuration.get(BucketEncryption) or BucketEncryption(SSE_S3)
    if algorithm or key or present.block_customer_keys:
        control.configure(bucket.id, replace(present, algorithm=algorithm, key_id=key), actor=ACTOR)
    else:
        control.delete_document(bucket.id, BucketEncryption.KIND, actor=ACTOR)


def _checked_retention(text: str) -> str:
    """The option stays text, so that it can travel to another cell."""
    _retention(text)
    return text


def _retention(text: str) -> DefaultRetention | str:
    if text.strip().lower() == "none":
        return "none"
    match = _RETENTION.fullmatch(text.strip().upper())
    if match is None:
        raise ArgumentTypeError("give a mode and a period, such as governance:30d, or none")
    try:
        return DefaultRetention(match[1], **{"days" if "D" in match[3] else "years": int(match[2])})
    except StoreError as error:
        raise ArgumentTypeError(error.message) from None
