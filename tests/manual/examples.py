"""Finds the tested examples of the manual's pages. CONTRIBUTING.md describes their markup."""

import re
from dataclasses import dataclass

from tests.support.repository import REPOSITORY

DOCS = REPOSITORY / "docs"
# Every other page in docs/ and docs/how-to/ is a how-to, and must start with a tested example.
REFERENCE = {
    "change-feed.md",
    "commands.md",
    "comparison.md",
    "concepts.md",
    "configuration.md",
    "dashboard.md",
    "problems.md",
    "idle.md",
    "index.md",
    "memory.md",
    "non-goals.md",
    "outbound.md",
    "performance.md",
    "python-api.md",
    "release-check.md",
    "resources.md",
    "s3-compatibility.md",
    "space.md",
    "security.md",
    "server-upgrades.md",
    "sizing.md",
    "testing.md",
    "troubleshooting.md",
    "upgrading.md",
}
HOW_TOS = sorted(
    {
        str(page.relative_to(DOCS))
        for pattern in ("*.md", "how-to/*.md")
        for page in DOCS.glob(pattern)
    }
    - REFERENCE
)
# The pages that need more than the shared store, and the tests that run them.
OWN_TEST = {
    "analytics.md": "tests/clients/test_analytics.py",
    "brokers.md": "tests/manual/test_shared_store.py",
    "cdn.md": "tests/objstore_features/cdn/test_edges.py",
    "company-logins.md": "tests/objstore_features/identity/test_ldap.py",
    "events.md": "tests/manual/test_shared_store.py",
    "getting-started.md": "tests/manual/test_shared_store.py",
    "how-to/backups.md": "tests/manual/test_own_store.py",
    "how-to/cluster.md": "tests/manual/test_several_stores.py",
    "how-to/copy-and-move.md": "tests/manual/test_own_store.py",
    "how-to/database.md": "tests/manual/test_own_store.py",
    "how-to/drives.md": "tests/manual/test_own_store.py",
    "how-to/failover.md": "tests/manual/test_several_stores.py",
    "how-to/high-availability.md": "tests/manual/test_several_stores.py",
    "how-to/import.md": "tests/manual/test_shared_store.py",
    "how-to/minio-volume.md": "tests/objstore_features/switching/test_switch.py",
    "how-to/one-disk.md": "tests/manual/test_own_store.py",
    "how-to/own-servers.md": "tests/deploy/check_own_servers.py",
    "how-to/recovery.md": "tests/manual/test_own_store.py",
    "how-to/small-host.md": "tests/manual/test_own_store.py",
    "how-to/tls.md": "tests/manual/test_own_store.py",
    "intelligent-tiering.md": "tests/objects/tiers/test_access_tiering.py",
    "minio-server.md": "tests/manual/test_own_store.py",
    "namespace-failover.md": "tests/manual/test_several_stores.py",
    "namespace.md": "tests/manual/test_several_stores.py",
}

_EXAMPLE = re.compile(
    r"^<!-- test(?:: (?P<mode>retry|fails))? -->\n```(?P<language>sh|python)\n(?P<code>.*?)^```\n"
    r"(?:\n```text\n(?P<output>.*?)^```\n)?",
    re.M | re.S,
)


@dataclass(frozen=True)
class Example:
    mode: str | None
    language: str
    code: str
    output: str | None


def examples(page):
    return [Example(**found.groupdict()) for found in _EXAMPLE.finditer((DOCS / page).read_text())]


def ends_with(printed, expected):
    """Whether the last lines are the expected ones. Spacing may differ, and `...` is any text."""
    words = [re.escape(word).replace(r"\.\.\.", ".*") for word in expected.split()]
    return bool(re.search(r"^\s*" + r"\s+".join(words) + r"\s*\Z", printed, re.M | re.S))
