"""The index entries of a lost page do not lead to the rows that take its slots."""

from base64 import b64encode
from contextlib import closing
from hashlib import md5

import pytest
from django.contrib.auth.models import User
from django.db import InternalError, transaction

from objects.maintenance.indexes import EXPIRING
from objects.models import Extent, Version
from objects.services.lifecycle import delete_at
from objstore_core.django_helpers import statements
from storage_nodes.journal.queries import CHANGES
from tests.support.house import House
from tests.support.older_pages import lose_pages

DELETE = b"<Delete><Object><Key>lost/a</Key></Object><Object><Key>lost/b</Key></Object></Delete>"
MD5 = b64encode(md5(DELETE).digest()).decode()


@pytest.fixture
def ask(database):
    with closing(House()) as house:
        statements.changed("TRUNCATE version, extent CASCADE")
        for bucket in ("/one", "/two"):
            house.ask(house.owner, "PUT", bucket)
        yield lambda *request: house.ask(house.owner, *request)


@pytest.mark.parametrize("table", ["version", "extent"])
@pytest.mark.parametrize("other", ["/one/secret", "/two/lost/secret"])
def test_requests_for_a_lost_object_leave_the_others_alone(ask, table, other):
    for name in "abcd":
        ask("PUT", f"/one/lost/{name}", b"public")
    lose_pages(table)
    for name in "abcd":
        assert ask("PUT", f"{other}-{name}", b"secret").status == 200

    for path in ("/lost/a", "/lost/a?versionId=null", "?prefix=lost/", "?versions&prefix=lost/"):
        assert b"secret" not in ask("GET", f"/one{path}").body
    assert ask("PUT", "/one/copy", b"", {"x-amz-copy-source": "/one/lost/a"}).status >= 400
    assert ask("POST", "/one?delete", DELETE, {"content-md5": MD5}).status == 200
    ask("DELETE", "/one/lost/c")
    ask("PUT", "/one/lost/d", b"public")

    others = [one.id for one in Version.objects.all() if "secret" in one.key]
    assert sum(one.version_id in others for one in Extent.objects.all()) == 4


def test_the_expiry_of_a_lost_object_deletes_no_other(ask):
    ask("PUT", "/one/lost", b"public")
    statements.changed("""UPDATE version SET headers = '{"x-delete-at": "1000000000"}'""")
    statements.changed(
        f"CREATE INDEX ON version ((headers ->> 'x-delete-at'), id) WHERE {EXPIRING}"
    )
    lose_pages("version")
    for name in "ab":
        ask("PUT", f"/two/{name}", b"secret")
    statements.changed("SET enable_seqscan = off")

    assert delete_at.expire_page(delete_at.START) == (0, None)


def test_the_journal_reads_no_change_twice_or_too_early(database):
    insert = "INSERT INTO feed (xid, id) SELECT n::text::xid8, n FROM unnest(%s::integer[]) n"
    statements.changed("CREATE TABLE feed AS TABLE change WITH NO DATA")
    statements.changed("CREATE INDEX ON feed (xid, id)")
    statements.changed(insert, [10, 11])
    lose_pages("feed")
    statements.changed(insert, [12, 30])
    statements.changed("SET enable_seqscan = off; SET enable_bitmapscan = off")

    query = CHANGES.replace("FROM change", "FROM feed")
    assert [row[0] for row in statements.rows(query, xid=1, id=0, horizon=20, most=9)] == [12]


def test_a_session_cannot_take_the_slot_of_a_lost_one(database):
    insert = "INSERT INTO django_session VALUES (%s, '', now())"
    statements.changed(insert, "truncated")
    statements.changed("TRUNCATE django_session")
    statements.changed(insert, "lost")
    statements.changed("UPDATE django_session SET session_data = 'moved within its page'")
    lose_pages("django_session")
    statements.changed("REINDEX INDEX django_session_pkey")  # a lookup would drop its entry too

    with pytest.raises(InternalError, match="django_session is outdated or missing"):
        statements.changed(insert, "new")

    statements.rows("SELECT reset_digests()")
    for _ in range(2):
        statements.changed(insert, "deleted")
        statements.changed("DELETE FROM django_session")
    assert not statements.rows("SELECT FROM row_slot WHERE table_name = 'django_session'")


def test_an_ended_session_does_not_become_the_next_one(database):
    insert = "INSERT INTO django_session VALUES (%s, '', now())"
    statements.changed(insert, "ended")
    statements.changed("DELETE FROM django_session")
    lose_pages("django_session")

    with pytest.raises(InternalError, match="django_session is outdated or missing"):
        statements.changed(insert, "new")


def test_the_orm_does_not_follow_the_entry_of_a_write_that_was_rolled_back(database):
    statements.changed("TRUNCATE auth_user CASCADE; SET enable_seqscan = off")
    with transaction.atomic():
        User.objects.create(username="abandoned")
        transaction.set_rollback(True)
    lose_pages("auth_user")
    User.objects.create(username="operator")

    assert statements.rows("SELECT email FROM auth_user WHERE username = 'abandoned'")
    assert not list(User.objects.filter(username="abandoned"))
    assert not list(User.objects.filter(username__in=["abandoned", "absent"]))


def test_an_upgrade_records_the_slots_of_existing_rows(database):
    statements.changed("DROP FUNCTION guard_slot_auth_user CASCADE")
    login = User.objects.create(username="existing")

    statements.rows("SELECT guard_slots('auth_user')")

    assert (
        statements.one("SELECT key FROM row_slot WHERE table_name = 'auth_user'") == f"{login.id}"
    )
