"""Every change says which request, command or job made it."""

import asyncio

import pytest
from django.contrib.auth.models import Group
from django.db import IntegrityError, connection, transaction

from objstore_core.base.request_context import RequestContext, acting_as
from objstore_core.jobs.models import Change
from objstore_core.jobs.step import Step
from storage_nodes.journal import feed
from tests.support.commands import run
from tests.support.journals import settle
from tests.support.namespace import namespace
from tests.support.work import family, owe
from workers.runtime.runner import run_job


def last_context():
    return Change.objects.first().context


@pytest.mark.parametrize("versioning", ["", "Enabled"])
def test_requests_that_share_a_commit_keep_their_own_context(database, versioning):
    contexts = {str(n): RequestContext("Op", f"key'{n}", str(n), "::1", "s3") for n in range(12)}
    contexts["unattributed"] = None

    async def request(space, key):
        with acting_as(contexts[key]):
            await space.put(key, b"")
            await space.put(key, b"")
            await space.delete(key)

    async def requests():
        async with namespace(versioning) as space:
            await asyncio.gather(*(request(space, key) for key in contexts))

    feed.finish_resync("test", feed.begin_resync("test"))
    asyncio.run(requests())
    settle()

    changes = feed.read("test").changes
    assert len({one.position.xid for one in changes}) < len(changes) == 3 * len(contexts)
    assert all(one.version_id and one.context == contexts[one.key] for one in changes)


def test_the_context_survives_rollbacks_and_reconnects_and_ends_with_its_block(database):
    with transaction.atomic():
        Group.objects.create(name="a")
        savepoint = transaction.savepoint()
        with acting_as(RequestContext("inner")):
            Group.objects.create(name="b")
            transaction.savepoint_rollback(savepoint)
            Group.objects.create(name="b")
    with acting_as(RequestContext("outer")):
        with pytest.raises(IntegrityError), transaction.atomic():
            Group.objects.create(name="a")
        Group.objects.create(name="c")
        connection.close()
        Group.objects.create(name="d")
    Group.objects.create(name="e")

    found = [one.context and one.context[0] for one in Change.objects.order_by("id")]
    assert found == [None, "inner", "outer", "outer", None]


def test_commands_and_jobs_are_named(database):
    def handler(*_):
        Group.objects.create(name="a")
        yield Step(done=1)

    run("tenant", "create", "acme")
    assert last_context()[::4] == ["tenant create", "command"]
    with family("grouping", handler) as made:
        job_id = owe(made)
        run_job(job_id)
    assert last_context() == ["grouping", "system", str(job_id), "", "job"]


def test_console_requests_name_their_user(operator):
    operator.post("/admin/auth/group/add/", {"name": "auditors"})

    context = RequestContext(*last_context())
    assert context == RequestContext(
        "admin:auth_group_add", "console:operator", context.request_id, "127.0.0.1", "console"
    )
