"""The triggers that write the backlog and the tombstones."""

from django.db import migrations

_FUNCTIONS = ("replicate_put", "replicate_amend", "replicate_delete", "release_tombstones")
# `migrate` replaces these with those of sql/ when it ends. Until then, existing links are not
# tracked, so the change feed and the first resync cover them.
PLACEHOLDERS = [
    f"CREATE OR REPLACE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql"
    " AS 'BEGIN RETURN NULL; END'"
    for name in _FUNCTIONS
]
TRIGGERS = """
CREATE OR REPLACE TRIGGER replicate_put AFTER INSERT ON version FOR EACH ROW
    WHEN (NEW.replication = 'PENDING') EXECUTE FUNCTION replicate_put();
CREATE OR REPLACE TRIGGER replicate_amend
    AFTER UPDATE OF amended_at, lock_mode, lock_until, lock_hold, hold_changed_at ON version
    FOR EACH ROW WHEN (
        NEW.replication IS NOT NULL
        AND (OLD.amended_at, OLD.lock_mode, OLD.lock_until, OLD.lock_hold, OLD.hold_changed_at)
            IS DISTINCT FROM
            (NEW.amended_at, NEW.lock_mode, NEW.lock_until, NEW.lock_hold, NEW.hold_changed_at))
    EXECUTE FUNCTION replicate_amend();
CREATE OR REPLACE TRIGGER replicate_delete AFTER DELETE ON version FOR EACH ROW
    WHEN (OLD.replication IS NOT NULL) EXECUTE FUNCTION replicate_delete();
CREATE OR REPLACE TRIGGER release_tombstones AFTER DELETE ON bucket FOR EACH ROW
    EXECUTE FUNCTION release_tombstones();
"""
# The order of a key's transfers now depends on which of them are delete markers.
MARKERS = """
UPDATE replication_transfer t SET is_marker = true
 WHERE size = 0 AND (action = 'delete' OR (SELECT is_marker FROM version WHERE id = t.version_id))
"""


class Migration(migrations.Migration):
    dependencies = [
        ("objects", "0010_quotas"),
        ("replication", "0002_durable_backlog"),
    ]

    operations = [
        migrations.RunSQL(MARKERS, migrations.RunSQL.noop),
        migrations.RunSQL(PLACEHOLDERS, [f"DROP FUNCTION {name} CASCADE" for name in _FUNCTIONS]),
        migrations.RunSQL(TRIGGERS, migrations.RunSQL.noop),
    ]
