"""Only the instance at a cell's address changes the buckets of other cells."""

from unittest.mock import AsyncMock

import pytest

from objstore_core.base.errors import CellUnavailable, NotOwner
from objstore_core.jobs import instance
from objstore_features.namespace.directory import claims, own_address, terms
from tests.support.armed_cell import add_bucket, arm


@pytest.mark.parametrize(
    ("answering", "is_copy", "refusal"),
    [
        ("itself", True, ""),
        ("nobody", False, ""),
        ("nobody", True, "take-ownership"),
        ("another", False, "Another instance"),
    ],
)
def test_who_answers_at_the_address_decides(database, monkeypatch, answering, is_copy, refusal):
    own = terms.exchange_terms(**terms.describe(arm()))["history"]
    answers = {"itself": own, "nobody": CellUnavailable(), "another": "other"}
    monkeypatch.setattr(
        own_address, "_ask", call := AsyncMock(side_effect=[answers[answering]] * 2)
    )
    monkeypatch.setattr(own_address, "_valid_until", float("-inf"))
    if is_copy:
        instance.mark_copy("It is a copy.", 0)
        instance.forget_harmless_copy()

    for _ in range(2):
        if refusal:
            with pytest.raises(NotOwner, match=refusal):
                own_address.require_owner()
        else:
            own_address.require_owner()
    assert call.call_count == (2 if refusal else 1)
    assert instance.is_copy() == (is_copy and bool(refusal))


def test_a_copy_does_not_give_up_the_name_of_its_originals_bucket(database, monkeypatch):
    arm()
    monkeypatch.setattr(own_address, "_ask", AsyncMock(side_effect=CellUnavailable()))
    monkeypatch.setattr(own_address, "_valid_until", float("-inf"))
    instance.mark_copy("It is a copy.", 0)

    with pytest.raises(NotOwner):
        claims.bucket_deleting(add_bucket("photos"))
