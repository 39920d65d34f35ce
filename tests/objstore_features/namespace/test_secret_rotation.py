"""A rotation of the cells' secret succeeds only if it has shut every other secret out."""

import pytest

from objstore_core.base.errors import OperationAborted
from objstore_features.namespace import membership
from objstore_features.namespace.directory import cells, secret


def test_a_secret_that_is_added_during_the_last_stage_fails_the_rotation(database, monkeypatch):
    cells.found("east", ["127.0.0.1:1"], "operator")
    take_stage, added = secret._take_stage, bytes(32)

    def disturbed(stage, new):
        take_stage(stage, new)
        if stage == secret.FORGET:
            secret.take_secret(secret.ACCEPT, added.hex())

    monkeypatch.setattr(secret, "_SETTLE_S", 0)
    monkeypatch.setattr(secret, "_take_stage", disturbed)
    with pytest.raises(OperationAborted, match="east was given another secret"):
        secret.rotate_secret("operator")

    monkeypatch.setattr(secret, "_take_stage", take_stage)
    secret.rotate_secret("operator")

    assert added not in membership.require().secrets
