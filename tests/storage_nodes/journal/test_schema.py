"""Cached columns never outlive their block."""

import psycopg

from storage_nodes.journal import schema


def test_columns_are_cached_for_one_connection_until_the_block_ends(database):
    with psycopg.connect(database) as one, psycopg.connect(database) as other:
        one.execute("CREATE TEMP TABLE sample (a serial)")
        other.execute("CREATE TEMP TABLE sample (b int GENERATED ALWAYS AS IDENTITY)")

        def sequences(connection):
            return {c.name: bool(c.sequence) for c in schema.columns(connection, "sample")}

        with schema.cached():
            assert sequences(one) == {"a": True}
            one.execute("ALTER TABLE sample ADD c int")
            assert sequences(one) == {"a": True}
            assert sequences(other) == {"b": True}

        assert sequences(one) == {"a": True, "c": False}
