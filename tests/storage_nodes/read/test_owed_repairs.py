"""Which segments are owed a repair as drives are gone, and when a waiting one is left alone."""

from uuid import UUID

import psycopg
import pytest

from tests.support.nodes import RunningNode, make_known, make_segment

pytestmark = pytest.mark.cluster
Rows = psycopg.Connection[tuple[object, ...]]


def test_repairs_are_owed_in_batches_to_the_last_segment(shared: RunningNode, rows: Rows) -> None:
    lost, *_ = make_known(rows, shared)
    for number in range(1, 8):
        make_segment(rows, number, "rep-3", "replicated", [lost, 998, 999])
    rows.execute("update drive set state = 'gone' where id = %s", (lost,))

    after, turns = UUID(int=0), 0
    while after is not None:
        [(after,)] = rows.execute("select owe_repairs(%s, 3)", (after,)).fetchall()
        turns += 1
    assert turns == 4
    assert rows.execute("select count(*) from job").fetchone() == (7,)


def test_a_repair_that_waits_is_left_to_wait_unless_it_became_more_urgent(
    shared: RunningNode, rows: Rows
) -> None:
    lost, other, *_ = make_known(rows, shared)
    make_segment(rows, 1, "ec-2-2", "coded", [lost, 997, 998, other])
    rows.execute("update drive set state = 'gone' where id = %s", (lost,))
    owe = "select owe_repairs('00000000-0000-0000-0000-000000000000', 9)"
    rows.execute(owe)
    # As a job that has to wait is put back: objstore_core/jobs/queries.py, RELEASE.
    rows.execute("update job set priority = priority + 100, run_at = now() + interval '1 hour'")
    look = "select priority, run_at > now() from job where family = 'repair'"
    rows.execute(owe)
    assert rows.execute(look).fetchall() == [(101, True)]

    rows.execute("update drive set state = 'gone' where id = %s", (other,))
    rows.execute(owe)
    assert rows.execute(look).fetchall() == [(0, False)]
