"""Documents about buckets themselves: the service listing, creation, location, versioning."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime

from buckets.configuration.access import OWNERSHIPS
from objstore_api.s3.shapes import xml
from objstore_api.s3.shapes.tagging import bucket_tags
from objstore_api.s3.shapes.xml import element, timestamp
from objstore_core.base.errors import (
    IllegalVersioningConfigurationException,
    MalformedXML,
    OperationNotImplemented,
)


@dataclass(frozen=True, slots=True)
class Party:
    """An owner or initiator as S3 shows it."""

    canonical_id: str
    display_name: str

    def shown(self, name: str = "Owner") -> str:
        """Print it as the element `name`."""
        return (
            f"<{name}>{element('ID', self.canonical_id)}"
            f"{element('DisplayName', self.display_name)}</{name}>"
        )


@dataclass(frozen=True, kw_only=True, slots=True)
class BucketRow:
    """One bucket of the service listing."""

    name: str
    created: datetime
    region: str


def buckets_result(
    owner: Party, buckets: Iterable[BucketRow], *, prefix: str | None, token: str | None
) -> bytes:
    """Print ListAllMyBucketsResult."""
    rows = "".join(
        f"<Bucket>{element('Name', bucket.name)}"
        f"{element('CreationDate', timestamp(bucket.created))}"
        f"{element('BucketRegion', bucket.region)}</Bucket>"
        for bucket in buckets
    )
    return xml.document(
        "ListAllMyBucketsResult",
        (
            owner.shown(),
            f"<Buckets>{rows}</Buckets>",
            element("Prefix", prefix),
            element("ContinuationToken", token),
        ),
    )


@dataclass(frozen=True, kw_only=True, slots=True)
class CreateBucketConfiguration:
    """What a CreateBucket body may ask for."""

    location: str | None
    tags: Mapping[str, str]


def parse_create(body: bytes) -> CreateBucketConfiguration:
    """Read a CreateBucket body; an empty one asks for nothing."""
    if not body:
        return CreateBucketConfiguration(location=None, tags={})
    node = xml.parse(body, "CreateBucketConfiguration")
    node.only("LocationConstraint", "Location", "Bucket", "Tags")
    if node.child("Location") or node.child("Bucket"):
        raise OperationNotImplemented("Directory buckets are not implemented.")
    tags = node.child("Tags")
    return CreateBucketConfiguration(
        location=node.value("LocationConstraint"), tags=bucket_tags(tags) if tags else {}
    )


def location_result(region: str) -> bytes:
    """Print LocationConstraint, empty for the region that has no constraint."""
    shown = "" if region == "us-east-1" else xml.escape(region)
    return xml.document("LocationConstraint", shown)


def versioning_result(status: str, mfa_delete: bool = False) -> bytes:
    """Print VersioningConfiguration; a bucket that never had versioning shows no status."""
    mfa = element("MfaDelete", "Enabled" if mfa_delete else "Disabled")
    inside = element("Status", status) + mfa if status else ""
    return xml.document("VersioningConfiguration", inside)


def parse_mfa_delete(body: bytes) -> bool | None:
    """None if a VersioningConfiguration leaves it as it is."""
    node = xml.parse(body, "VersioningConfiguration")
    value = node.value("MfaDelete") or node.value("MFADelete")
    if value and value not in ("Enabled", "Disabled"):
        raise MalformedXML("<MfaDelete> must be Enabled or Disabled.")
    return value == "Enabled" if value else None


def parse_versioning(body: bytes) -> str:
    """Read the asked status: Enabled or Suspended."""
    node = xml.parse(body, "VersioningConfiguration")
    node.only("Status", "MfaDelete", "MFADelete")
    status = node.value("Status")
    if status is None:
        raise IllegalVersioningConfigurationException()
    if status not in ("Enabled", "Suspended"):
        raise MalformedXML("<Status> must be Enabled or Suspended.")
    return status


def check_request_payment(body: bytes) -> None:
    """Accept only what holds for every bucket: its owner pays."""
    node = xml.parse(body, "RequestPaymentConfiguration")
    node.only("Payer")
    payer = node.required("Payer").strip()
    if payer == "Requester":
        raise OperationNotImplemented("Requester Pays is not implemented.")
    if payer != "BucketOwner":
        raise MalformedXML("<Payer> must be BucketOwner or Requester.")


def ownership_result(name: str) -> bytes:
    """Print OwnershipControls."""
    return xml.document("OwnershipControls", f"<Rule>{element('ObjectOwnership', name)}</Rule>")


def parse_ownership(body: bytes) -> str:
    """Read OwnershipControls, which hold exactly one rule."""
    node = xml.parse(body, "OwnershipControls")
    node.only("Rule")
    rule = node.child("Rule")
    if rule is None:
        raise MalformedXML("<OwnershipControls> needs a <Rule> element.")
    name = rule.required("ObjectOwnership")
    if name not in OWNERSHIPS:
        raise MalformedXML(f"<ObjectOwnership> must be one of {', '.join(sorted(OWNERSHIPS))}.")
    return name
