"""Trino with the settings of the manual, and PyIceberg on the same tables."""

import re
from datetime import UTC, datetime

import pytest

from tests.clients.trino import QueryError, needs_trino, running_trino
from tests.manual.examples import DOCS
from tests.support.iceberg import SCHEMA, connect, ids, rows

pytestmark = [pytest.mark.clients, needs_trino]


def from_the_manual(language):
    section = (DOCS / "iceberg.md").read_text().partition("\n## Trino\n")[2]
    return re.search(rf"```{language}\n(.*?)```", section, re.S)[1]


@pytest.fixture(scope="module")
def catalog(store, account, witness):
    witness.create_bucket(Bucket="lake")
    store.manage("bucket", "set", "lake", "--iceberg", "on")
    return connect(account.endpoint, "lake", account)


@pytest.fixture(scope="module")
def sql(catalog, account, tmp_path_factory):
    settings = (
        from_the_manual("properties")
        .replace("http://127.0.0.1:9000", account.endpoint)
        .replace("ACCESS_KEY", account.access_key)
        .replace("SECRET_KEY", account.secret_key)
    )
    for procedure in ("expire_snapshots", "remove_orphan_files"):
        settings += f"iceberg.{procedure}.min-retention=0s\n"
    with running_trino(tmp_path_factory.mktemp("trino"), settings) as trino:
        yield trino


def test_the_manuals_example_prints_what_the_page_shows(sql):
    results = [sql(one) for one in from_the_manual("sql").split(";")[:-1]]

    assert results[-1] == [[int(from_the_manual("text"))]]


def test_a_table_from_its_creation_to_a_drop_with_cascade(sql, catalog, witness):
    sql("CREATE SCHEMA shop")
    sql("CREATE TABLE shop.t AS SELECT 1 id, varchar 'a' note")
    sql("INSERT INTO shop.t VALUES (2, 'b'), (3, 'c')")
    sql("""MERGE INTO shop.t t USING (VALUES 2, 3, 4) s (id) ON t.id = s.id
           WHEN MATCHED AND s.id = 2 THEN DELETE WHEN MATCHED THEN UPDATE SET note = 'changed'
           WHEN NOT MATCHED THEN INSERT VALUES (s.id, 'new')""")
    assert ids(catalog, "shop.t") == [1, 3, 4]

    for change in (
        "ADD COLUMN extra row(price decimal(9, 2), tags array(varchar))",
        "DROP COLUMN extra",
        "RENAME COLUMN note TO remark",
        "ALTER COLUMN id SET DATA TYPE bigint",
        "SET PROPERTIES partitioning = ARRAY['bucket(id, 2)'], sorted_by = ARRAY['remark']",
    ):
        sql(f"ALTER TABLE shop.t {change}")
    sql("COMMENT ON TABLE shop.t IS 'All orders'")
    sql("ANALYZE shop.t")
    assert catalog.load_table("shop.t").metadata.statistics
    sql("ALTER TABLE shop.t EXECUTE optimize")
    for procedure in ("expire_snapshots", "remove_orphan_files"):
        sql(f"ALTER TABLE shop.t EXECUTE {procedure}(retention_threshold => '0s')")
    sql("ALTER TABLE shop.t RENAME TO shop.orders")

    assert sql("SELECT * FROM shop.orders ORDER BY id") == [[1, "a"], [3, "changed"], [4, "new"]]
    assert sql('SELECT operation FROM shop."orders$snapshots"') == [["replace"]]
    assert ids(catalog, "shop.orders") == [1, 3, 4]

    sql("CREATE TABLE shop.t (id bigint) WITH (format_version = 1)")
    sql("ALTER TABLE shop.t SET PROPERTIES format_version = 2")
    for number in range(25):  # each in a new location
        sql(f"CREATE OR REPLACE TABLE shop.t AS SELECT {number} id")
    assert ids(catalog, "shop.t") == [24]
    sql("DROP TABLE shop.t")
    sql("DROP SCHEMA shop CASCADE")
    assert ("shop",) not in catalog.list_namespaces()
    assert witness.list_objects_v2(Bucket="lake", Prefix="shop/")["KeyCount"] == 0


def test_time_travel_gives_the_rows_of_that_time_or_fails(sql, catalog):
    def as_of(snapshot):
        time = datetime.fromtimestamp(snapshot.timestamp_ms / 1000, UTC)
        literal = f"TIMESTAMP '{time:%Y-%m-%d %H:%M:%S.%f} UTC'"
        return sql(f"SELECT id FROM past.t FOR TIMESTAMP AS OF {literal} ORDER BY id")

    catalog.create_namespace("past")
    table = catalog.create_table("past.t", SCHEMA)
    table.append(rows(1))
    sql("INSERT INTO past.t VALUES 2")
    table.refresh().overwrite(rows(3))
    first, second, emptied, last = table.snapshots()
    table.manage_snapshots().create_tag(first.snapshot_id, "kept").commit()
    assert as_of(first) == [[1]]
    assert as_of(second) == as_of(emptied) == [[1], [2]]

    sql("ALTER TABLE past.t EXECUTE expire_snapshots(retention_threshold => '0s')")

    with pytest.raises(QueryError, match="No version history"):
        as_of(second)
    assert as_of(last) == [[3]]
    assert sql("SELECT id FROM past.t FOR VERSION AS OF 'kept'") == [[1]]


def test_this_version_has_no_views_as_the_manual_says(sql):
    sql("CREATE SCHEMA reports")

    with pytest.raises(QueryError, match="createView is not supported for Iceberg REST catalog"):
        sql("CREATE OR REPLACE VIEW reports.v AS SELECT 1 a")
