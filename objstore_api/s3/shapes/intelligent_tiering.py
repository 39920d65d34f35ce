"""Intelligent-Tiering configurations as XML."""

from __future__ import annotations

from collections.abc import Sequence

from buckets.access_levels import ARCHIVE, ARCHIVE_TIERS, DEEP_ARCHIVE
from buckets.configuration.intelligent_tiering import ArchiveRule
from objstore_api.s3.shapes import xml
from objstore_api.s3.shapes.rules import group, number, parse_filter, print_filter
from objstore_api.s3.shapes.xml import element
from objstore_core.base.errors import InvalidArgument, MalformedXML

_ROOT = "IntelligentTieringConfiguration"
_LEVELS = {access_tier: level for level, access_tier in ARCHIVE_TIERS.items()}


def parse_configuration(body: bytes) -> ArchiveRule:
    root = xml.parse(body, _ROOT)
    root.only("Id", "Filter", "Status", "Tiering")
    status = root.required("Status").strip()
    if status not in ("Enabled", "Disabled"):
        raise MalformedXML("<Status> must be Enabled or Disabled.")
    days: dict[str, int] = {}
    for tiering in root.all("Tiering"):
        tiering.only("Days", "AccessTier")
        level, after = _LEVELS.get(tiering.required("AccessTier").strip()), number(tiering, "Days")
        if level is None or after is None:
            raise MalformedXML(f"A <Tiering> has <Days> and one of {', '.join(_LEVELS)}.")
        if level in days:
            raise InvalidArgument("An access tier may appear only once.")
        days[level] = after
    if not days:
        raise MalformedXML("A configuration needs at least one <Tiering>.")
    return ArchiveRule(
        id=root.required("Id").strip(),
        enabled=status == "Enabled",
        archive_days=days.get(ARCHIVE),
        deep_archive_days=days.get(DEEP_ARCHIVE),
        **parse_filter(root, with_sizes=False),
    )


def configuration_result(rule: ArchiveRule) -> bytes:
    return xml.document(_ROOT, _parts(rule))


def configuration_list(
    rules: Sequence[ArchiveRule], token: str | None, next_token: str | None
) -> bytes:
    return xml.document(
        "ListBucketIntelligentTieringConfigurationsOutput",
        [
            element("IsTruncated", next_token is not None),
            element("ContinuationToken", token),
            element("NextContinuationToken", next_token),
            *(group(_ROOT, *_parts(rule)) for rule in rules),
        ],
    )


def _parts(rule: ArchiveRule) -> list[str]:
    has_filter = rule.prefix is not None or rule.tags
    return [
        element("Id", rule.id),
        print_filter(rule.prefix, rule.tags) if has_filter else "",
        element("Status", "Enabled" if rule.enabled else "Disabled"),
        *(
            group("Tiering", element("Days", days), element("AccessTier", ARCHIVE_TIERS[level]))
            for level, days in rule.days.items()
        ),
    ]
