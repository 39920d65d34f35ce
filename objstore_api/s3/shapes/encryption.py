"""A bucket's default encryption as XML."""

from buckets.configuration.encryption import ALGORITHMS, BucketEncryption
from objstore_api.s3.shapes import xml
from objstore_api.s3.shapes.rules import group, section
from objstore_api.s3.shapes.xml import element
from objstore_core.base.errors import MalformedXML

_ROOT = "ServerSideEncryptionConfiguration"
_DEFAULT = "ApplyServerSideEncryptionByDefault"
_BLOCKED = "BlockedEncryptionTypes"


def parse_encryption(body: bytes) -> BucketEncryption:
    root = xml.parse(body, _ROOT)
    root.only("Rule")
    rule = section(root, "Rule", _DEFAULT, "BucketKeyEnabled", _BLOCKED)
    default = section(rule, _DEFAULT, "SSEAlgorithm", "KMSMasterKeyID")
    blocked = {one.text.strip() for one in section(rule, _BLOCKED, "EncryptionType").children}
    if blocked not in (set(), {"NONE"}, {"SSE-C"}):
        raise MalformedXML("<EncryptionType> must be either NONE or SSE-C.")
    algorithm = None
    if default.children or not blocked:
        algorithm = default.required("SSEAlgorithm").strip() if default.children else ""
        if algorithm not in ALGORITHMS:
            raise MalformedXML(f"<SSEAlgorithm> must be {' or '.join(ALGORITHMS)}.")
    bucket_key = (rule.value("BucketKeyEnabled") or "").strip().lower()
    if bucket_key not in ("", "true", "false"):
        raise MalformedXML("<BucketKeyEnabled> must be true or false.")
    return BucketEncryption(
        algorithm,
        (default.value("KMSMasterKeyID") or "").strip() or None,
        bucket_key == "true" if bucket_key else None,
        "SSE-C" in blocked if blocked else None,
    )


def encryption_result(stored: BucketEncryption) -> bytes:
    blocked = {None: None, True: "SSE-C", False: "NONE"}[stored.block_customer_keys]
    default = element("SSEAlgorithm", stored.algorithm), element("KMSMasterKeyID", stored.key_id)
    return xml.document(
        _ROOT,
        group(
            "Rule",
            group(_DEFAULT, *default),
            element("BucketKeyEnabled", stored.bucket_key),
            group(_BLOCKED, element("EncryptionType", blocked)),
        ),
    )
