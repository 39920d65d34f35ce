"""What a peer supports, whichever release it runs."""

import pytest

from objstore_core.base import clock, version
from objstore_features.namespace import status
from objstore_features.namespace.directory import cells
from objstore_features.namespace.models import Cell, CellStatus
from storage_nodes.cluster import upgrades


@pytest.mark.parametrize(
    ("report", "features"),
    [
        ({}, set()),
        ({"protocol": 2}, {version.MIRROR_2}),
        ({"has_identity_sources": True}, {version.IDENTITY_SOURCES}),
        ({"features": ["audit", "of a later release"]}, {"audit", "of a later release"}),
    ],
)
def test_reports_of_every_release_are_understood(report, features):
    assert version.features_of(report) == features


def test_a_cell_lacks_what_it_has_not_reported(database):
    cells.found("east", ["127.0.0.1:1"], "operator")
    own = status.own_report()
    reports = {"new": own, "released": {"has_ssh_keys": True}, "old": {"fill": 0}, "silent": None}
    for name, report in reports.items():
        Cell(name, "region", [], True, "").save()
        if report:
            CellStatus.objects.create(name=name, report=report, seen=clock.now())

    assert upgrades.cells_without(version.SSH_KEYS) == ["old", "silent"]
    assert own["has_ssh_keys"] is own["has_identity_sources"] is True  # release 0.4.0 reads these
