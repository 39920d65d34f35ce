"""The stored forms of access levels and archive rules, and which level is due."""

import json

from buckets.access_levels import Level, due_level
from buckets.configuration.intelligent_tiering import ArchiveRule, ArchiveRules
from objects.values.tier_state import Tiering
from tests.support.repository import REPOSITORY

GOLDEN = json.loads((REPOSITORY / "tests/golden/access-levels-1.json").read_text())


def test_the_stored_forms_keep_their_meaning():
    states = [Tiering(**state) for state in GOLDEN["tiering"]]
    assert [state.to_json() for state in states] == GOLDEN["tiering"]
    assert [(state.archive_status, state.is_restoring) for state in states] == [
        (None, False), (None, False), ("ARCHIVE_ACCESS", False), ("DEEP_ARCHIVE_ACCESS", True),
    ]  # fmt: skip
    rules = ArchiveRules.loads(GOLDEN["rules"], "bucket")
    assert rules.dumps() == GOLDEN["rules"]
    assert rules.days_for("raw/a", {"k": "v", "x": ""}) == {"archive": 90, "deep_archive": 180}
    assert rules.days_for("raw/a", {"k": "w"}) == rules.days_for("a", {"k": "v"}) == {}


def test_the_earliest_enabled_rule_and_the_coldest_mapped_level_apply():
    rules = [ArchiveRule(id=str(n), archive_days=n, enabled=n > 90) for n in (90, 100, 110)]
    days = ArchiveRules([*rules, ArchiveRule(id="d", deep_archive_days=180)]).days_for("a", {})
    levels = {"infrequent": Level(30, "rep-2"), "archive": Level(tier="VAULT")}
    assert [due_level(levels, days, idle) for idle in (29, 30, 99, 100, 999)] == [
        "frequent", "infrequent", "infrequent", "archive", "archive",
    ]  # fmt: skip
