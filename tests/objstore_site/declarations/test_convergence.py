"""Applying A and then B equals applying B, apart from what the report names."""

import json
import random
from pathlib import Path

import pytest
from django.db import transaction

from objstore_core.base.names import random_hex
from objstore_site.declarations import applying, history, references
from objstore_site.declarations.kinds.bucket_settings import SETTINGS
from objstore_site.declarations.kinds.catalogue import KINDS, OF_STORE
from objstore_site.declarations.parsing import parse
from objstore_site.declarations.resource import Context
from objstore_site.declarations.source import Source
from tests.support.ssh_keys import new_key

VARIANTS = Source(Path(__file__).with_name("variants.yaml")).content
PUBLIC_KEY = new_key().public


def document(choose):
    """`choose` takes the full and the minimal value of a field, and returns None to omit it."""

    def build(node):
        if not isinstance(node, dict):
            return node
        if "full" in node:
            return choose(node["full"], node.get("least"))
        return {name: built for name, one in node.items() if (built := build(one)) is not None}

    return build(VARIANTS)


FULL = document(lambda full, least: full)


@pytest.fixture(scope="module", autouse=True)
def cdn(site):
    edge = {"name": "far", "kind": "varnish", "urls": ["http://far.invalid"], "domain": "far.test"}
    site.new_tenant(role="operator").post("cdns", edge | {"secret": random_hex(32)}, expect=201)


@pytest.fixture
def outcome(tmp_path):
    def load(content):
        (path := tmp_path / "variants.json").write_text(
            json.dumps(content).replace("SSH", PUBLIC_KEY)
        )
        return references.load(path)

    @transaction.atomic
    def after(*contents, reading=FULL):
        """The last report, and the fields of everything in `reading`. It is rolled back."""
        for source in map(load, contents):
            report = applying.apply(source, history.History(source), reactivate=True)
        state = {one.label: one.read() or {} for one in parse(load(reading), Context())}
        transaction.set_rollback(True)
        return report, state

    return after


def differences(outcome, first, second):
    """The fields that differ and are not named, and the report."""
    (report, both), (_, alone) = outcome(first, second), outcome(second)
    named = {
        f"{one['resource']} {name}".strip() for one in report.kept for name in one["fields"] or [""]
    }
    unnamed = {
        f"{label} {name}": (both[label].get(name), alone[label].get(name))
        for label in both.keys() - named
        for name in both[label] | alone[label]
        if both[label].get(name) != alone[label].get(name) and f"{label} {name}" not in named
    }
    return unnamed, report


def test_the_variants_cover_every_kind_and_setting():
    tenant = FULL["tenants"]["vary"]
    assert all(kind.section in (FULL if kind in OF_STORE else tenant) for kind in KINDS)
    assert set().union(*tenant["buckets"].values()) == {one.section for one in SETTINGS}


def test_a_given_field_replaces_the_stored_one_whole(outcome):
    minimal = document(lambda full, least: full if least is None else least)
    unnamed, report = differences(outcome, FULL, minimal)
    assert unnamed == {}
    assert [one for one in report.kept if "vary" in one["resource"]] == []


def test_what_a_file_omits_is_named(outcome):
    unnamed, report = differences(outcome, FULL, document(lambda full, least: None))
    assert unnamed == {}
    assert "keep user vary/former (not in the file)" in report.to_text()


def test_a_short_form_names_what_it_keeps(outcome):
    def file(**settings):
        return {"tenants": {"vary": {"buckets": {"vary-lock": settings}}}}

    lock = {"enabled": True, "mode": "GOVERNANCE", "days": 1}
    first = file(object_lock=lock, versioning={"enabled": True, "max_versions": 2})
    report, _ = outcome(first, file(object_lock=True), reading=first)
    assert report.changes == []
    assert "keep bucket vary-lock versioning: max_versions (" in report.to_text()
    assert "keep bucket vary-lock object_lock: mode, days (" in report.to_text()


@pytest.mark.extended
@pytest.mark.parametrize("seed", range(4))
def test_any_two_files_converge(outcome, seed):
    chance = random.Random(seed)
    files = [document(lambda *values: chance.choice([*values, None])) for _ in range(2)]
    assert differences(outcome, *files)[0] == {}
