"""A ledger of the extents that were added to and removed from each segment.

Existing segments get their accounts at the first comparison with the journal.
"""

from django.db import migrations

# `sql/ledger.sql` supplies the functions' bodies in the same transaction.
SQL = """
CREATE TABLE segment_account (
    segment_id uuid PRIMARY KEY,
    extents bigint NOT NULL,
    checksum bigint NOT NULL,
    generation integer NOT NULL
);
CREATE TABLE extent_delta (
    segment_id uuid NOT NULL, extents integer NOT NULL, checksum bigint NOT NULL
);
CREATE INDEX extent_delta_segment ON extent_delta (segment_id);
CREATE OR REPLACE FUNCTION ledger_extents() RETURNS trigger LANGUAGE plpgsql
    AS 'BEGIN RETURN NULL; END';
CREATE OR REPLACE FUNCTION ledger_segment() RETURNS trigger LANGUAGE plpgsql
    AS 'BEGIN RETURN NULL; END';
CREATE TRIGGER ledger AFTER INSERT OR DELETE ON segment
    FOR EACH ROW EXECUTE FUNCTION ledger_segment();
CREATE TRIGGER ledger_insert AFTER INSERT ON extent REFERENCING NEW TABLE AS added
    FOR EACH STATEMENT EXECUTE FUNCTION ledger_extents();
CREATE TRIGGER ledger_delete AFTER DELETE ON extent REFERENCING OLD TABLE AS removed
    FOR EACH STATEMENT EXECUTE FUNCTION ledger_extents();
CREATE TRIGGER ledger_update AFTER UPDATE ON extent
    REFERENCING OLD TABLE AS removed NEW TABLE AS added
    FOR EACH STATEMENT EXECUTE FUNCTION ledger_extents();
"""
REVERSE = """
DROP FUNCTION ledger_extents, ledger_segment CASCADE;
DROP TABLE segment_account, extent_delta;
"""


class Migration(migrations.Migration):
    dependencies = [("objects", "0014_renames"), ("storage_nodes", "0021_metadata_check")]

    operations = [migrations.RunSQL(SQL, REVERSE)]
