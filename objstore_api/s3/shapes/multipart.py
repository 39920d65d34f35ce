"""The documents of multipart uploads."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from objstore_api.s3.shapes import xml
from objstore_api.s3.shapes.buckets import Party
from objstore_api.s3.shapes.names import Encoder
from objstore_api.s3.shapes.xml import Node, element, timestamp
from objstore_core.base.errors import InvalidArgument, MalformedXML
from objstore_core.base.hashing.checksums import ALGORITHMS

MAX_PARTS = 10_000
CHECKSUM_ELEMENTS = {algorithm: f"Checksum{algorithm}" for algorithm in ALGORITHMS}


@dataclass(frozen=True, kw_only=True, slots=True)
class CompletedPart:
    """One part as a CompleteMultipartUpload body names it."""

    number: int
    etag: str
    checksums: Mapping[str, str]


@dataclass(frozen=True, kw_only=True, slots=True)
class PartRow:
    """One part as ListParts shows it."""

    number: int
    size: int
    etag: str
    last_modified: datetime
    checksums: Mapping[str, str]


@dataclass(frozen=True, kw_only=True, slots=True)
class UploadRow:
    """One upload as ListMultipartUploads shows it."""

    key: str
    upload_id: str
    initiator: Party
    owner: Party
    storage_class: str
    initiated: datetime
    checksum_algorithm: str | None
    checksum_type: str | None


def checksum_elements(checksums: Mapping[str, str], kind: str | None = None) -> str:
    """Print Checksum* elements and, when there is one, their type."""
    printed = "".join(
        element(CHECKSUM_ELEMENTS[algorithm], value) for algorithm, value in checksums.items()
    )
    return printed + element("ChecksumType", kind) if printed else ""


def part_number(text: str) -> int:
    """Read the number of one part, wherever a request names it."""
    is_number = text.isascii() and text.isdigit() and len(text) <= len(str(MAX_PARTS))
    if not (is_number and 1 <= int(text) <= MAX_PARTS):
        raise InvalidArgument(
            f"Part number must be an integer between 1 and {MAX_PARTS}, inclusive",
            argument_name="partNumber",
            argument_value=text,
        )
    return int(text)


def parse_complete(body: bytes) -> tuple[CompletedPart, ...]:
    """Read a CompleteMultipartUpload body of 1 to 10,000 parts."""
    node = xml.parse(body, "CompleteMultipartUpload", "CompletedMultipartUpload")
    node.only("Part")
    if not 1 <= len(node.children) <= MAX_PARTS:
        raise MalformedXML(
            f"The request lists {len(node.children)} parts; 1 to {MAX_PARTS} are allowed."
        )
    return tuple(map(_completed_part, node.children))


def _completed_part(node: Node) -> CompletedPart:
    node.only("PartNumber", "ETag", *CHECKSUM_ELEMENTS.values())
    number = node.required("PartNumber").strip()
    if not (number.isascii() and number.isdigit()):
        raise MalformedXML("<PartNumber> must be a whole number.")
    checksums = {
        algorithm: value
        for algorithm, name in CHECKSUM_ELEMENTS.items()
        if (value := node.value(name))
    }
    return CompletedPart(
        number=part_number(number),
        etag=node.required("ETag").strip().strip('"'),
        checksums=checksums,
    )


def initiate_result(bucket: str, key: str, upload_id: str) -> bytes:
    """Print InitiateMultipartUploadResult."""
    return xml.document(
        "InitiateMultipartUploadResult",
        element("Bucket", bucket) + element("Key", key) + element("UploadId", upload_id),
    )


def complete_result(
    *,
    location: str,
    bucket: str,
    key: str,
    etag: str,
    checksums: Mapping[str, str],
    checksum_type: str | None,
) -> bytes:
    """Print CompleteMultipartUploadResult."""
    return xml.document(
        "CompleteMultipartUploadResult",
        (
            element("Location", location),
            element("Bucket", bucket),
            element("Key", key),
            element("ETag", f'"{etag}"'),
            checksum_elements(checksums, checksum_type),
        ),
    )


def parts_result(
    parts: Sequence[PartRow],
    *,
    encode: Encoder,
    bucket: str,
    key: str,
    upload_id: str,
    initiator: Party,
    owner: Party,
    storage_class: str,
    marker: int,
    next_marker: int | None,
    max_parts: int,
    checksum_algorithm: str | None,
    checksum_type: str | None,
) -> bytes:
    """Print ListPartsResult; `next_marker` is None on the last page."""
    rows = "".join(
        f"<Part><PartNumber>{part.number}</PartNumber>"
        f"<LastModified>{timestamp(part.last_modified)}</LastModified>"
        f"<ETag>&quot;{part.etag}&quot;</ETag><Size>{part.size}</Size>"
        f"{checksum_elements(part.checksums)}</Part>"
        for part in parts
    )
    return xml.document(
        "ListPartsResult",
        (
            element("Bucket", bucket),
            element("Key", encode(key)),
            element("UploadId", upload_id),
            element("PartNumberMarker", marker),
            element("NextPartNumberMarker", parts[-1].number if parts else 0),
            element("MaxParts", max_parts),
            element("IsTruncated", next_marker is not None),
            element("EncodingType", encode.kind),
            element("ChecksumAlgorithm", checksum_algorithm),
            element("ChecksumType", checksum_type),
            rows,
            initiator.shown("Initiator"),
            owner.shown(),
            element("StorageClass", storage_class),
        ),
    )


def uploads_result(
    uploads: Sequence[UploadRow],
    prefixes: Iterable[str],
    *,
    encode: Encoder,
    bucket: str,
    prefix: str,
    delimiter: str | None,
    key_marker: str,
    upload_id_marker: str,
    next_markers: tuple[str, str | None] | None,
    max_uploads: int,
) -> bytes:
    """Print ListMultipartUploadsResult; `next_markers` is None on the last page."""
    # S3 sends both markers on the last page too: those of its last upload, or empty ones.
    last = (uploads[-1].key, uploads[-1].upload_id) if uploads else ("", "")
    next_key, next_upload = next_markers or last
    return xml.document(
        "ListMultipartUploadsResult",
        (
            element("Bucket", bucket),
            element("KeyMarker", encode(key_marker)),
            element("UploadIdMarker", upload_id_marker),
            element("NextKeyMarker", encode.marker(next_key) if next_markers else encode(next_key)),
            element("NextUploadIdMarker", next_upload or ""),
            element("Prefix", encode(prefix)),
            element("Delimiter", encode(delimiter) if delimiter else None),
            element("EncodingType", encode.kind),
            element("MaxUploads", max_uploads),
            element("IsTruncated", next_markers is not None),
            "".join(_upload(row, encode) for row in uploads),
            encode.common_prefixes(prefixes),
        ),
    )


def _upload(row: UploadRow, encode: Encoder) -> str:
    return (
        f"<Upload>{element('Key', encode(row.key))}{element('UploadId', row.upload_id)}"
        f"{row.initiator.shown('Initiator')}{row.owner.shown()}"
        f"{element('StorageClass', row.storage_class)}"
        f"<Initiated>{timestamp(row.initiated)}</Initiated>"
        f"{element('ChecksumAlgorithm', row.checksum_algorithm)}"
        f"{element('ChecksumType', row.checksum_type)}</Upload>"
    )
