"""What a 4 KiB request to a plain bucket costs, between the HTTP parser and the drives.

A feature that the bucket does not use should add nothing: skip its step by `RequestPlan`. If every
request needs the step, raise the budget in the same commit.
"""

import operator
import sys
from collections import Counter
from functools import reduce

import psycopg
import pytest

from objstore_core.base.db.pools import Lanes
from objstore_core.base.io import bridge
from objstore_core.base.isolation import PACKAGES

# Calls of our own functions, for the root's key and for a user's.
CALLS = {("PUT", "root"): 191, ("GET", "root"): 134, ("PUT", "user"): 195, ("GET", "user"): 137}
# Statements that PostgreSQL executes, including those inside functions.
# A single row has more of them than a batch, but simpler ones.
STATEMENTS = {("PUT", "batch"): 6, ("PUT", "lone"): 11, ("GET", "lone"): 1}


def request(api, bucket, method):
    assert api.s3(method, f"/{bucket}/key", b"x" * 4096 if method == "PUT" else b"").status == 200


@pytest.fixture(autouse=True)
def lasting_epoch(monkeypatch):
    monkeypatch.setattr("objects.metadata.access_epoch.VALID_S", 3600)
    monkeypatch.setattr("objects.metadata.access_epoch.AFTER_LOOKUPS", 1)


def warm_up(api, bucket):
    for method in ("PUT", "GET", "GET", "GET"):
        request(api, bucket, method)


def calls_of(*arguments):
    frames = set()  # a coroutine that resumes has the same frame

    async def profile(function):
        sys.setprofile(function)

    bridge.run(profile(lambda frame, event, _: event == "call" and frames.add(frame)))
    try:
        request(*arguments)
    finally:
        bridge.run(profile(None))
    names = (f"{one.f_globals.get('__name__')}.{one.f_code.co_qualname}" for one in frames)
    # Comprehensions, which end in ">", have no frames from Python 3.12 on.
    return Counter(name for name in names if name.partition(".")[0] in PACKAGES and name[-1] != ">")


@pytest.mark.parametrize(("method", "caller"), CALLS)
def test_function_calls_stay_within_their_budget(api, bucket, method, caller):
    if caller == "user":
        resource = f"arn:aws:s3:::{bucket}/*"
        api = api.new_user({"Effect": "Allow", "Action": "s3:*Object", "Resource": resource})
    warm_up(api, bucket)

    # What all of them have in common leaves out timers and the filling of caches.
    calls = reduce(operator.and_, (calls_of(api, bucket, method) for _ in range(20)))

    assert calls["objstore_core.base.db.pools._Lane.take"] == 1, "round trips to the database"
    # How often these run depends on when the database answers, and on the clock.
    for name in [
        one
        for one in calls
        if one.startswith(("objstore_core.base.db.", "objstore_core.base.failpoints"))
    ]:
        del calls[name]
    budget = CALLS[method, caller]
    assert budget - 10 <= calls.total() <= budget, "\n".join(sorted(calls.elements()))


def statements_of(url, statement, parameters):
    """Runs the statement on a connection of its own, and rolls it back."""
    plans = []
    with psycopg.connect(url, cursor_factory=psycopg.RawCursor) as connection:
        connection.execute(
            "LOAD 'auto_explain'; SET auto_explain.log_min_duration = 0;"
            " SET auto_explain.log_nested_statements = on; SET auto_explain.log_level = notice"
        )
        connection.add_notice_handler(lambda notice: plans.append(notice.message_primary))
        connection.execute(statement, [one.decode() for one in parameters])
        connection.rollback()
    return [" ".join(plan.partition("Query Text:")[2].split())[:100] for plan in plans]


@pytest.mark.parametrize(("method", "path"), STATEMENTS)
def test_sql_statements_stay_within_their_budget(
    api, bucket, module_database, monkeypatch, method, path
):
    if path == "batch":
        monkeypatch.setattr("objects.metadata.commits._lone_call", lambda row: None)
    warm_up(api, bucket)
    statements, call = [], Lanes.call

    def counted(lanes, role, statement, parameters, **options):
        statements.extend(statements_of(module_database, statement, parameters))
        return call(lanes, role, statement, parameters, **options)

    monkeypatch.setattr(Lanes, "call", counted)
    request(api, bucket, method)

    assert 0 < len(statements) <= STATEMENTS[method, path], "\n".join(statements)
