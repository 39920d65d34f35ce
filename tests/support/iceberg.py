"""PyIceberg against a store."""

import pyarrow as pa
from pyiceberg.catalog import load_catalog

SCHEMA = pa.schema([("id", pa.int64())])


def connect(endpoint, bucket, key):
    credential = f"{key.access_key}:{key.secret_key}"
    return load_catalog(
        "c", type="rest", uri=f"{endpoint}/_iceberg", warehouse=bucket, credential=credential
    )


def rows(*numbers):
    return pa.table({"id": numbers}, schema=SCHEMA)


def ids(catalog, name):
    return sorted(catalog.load_table(name).scan().to_arrow()["id"].to_pylist())


def catalog_at(cell, bucket):
    return connect(cell.endpoint, bucket, cell.store.access)


def new_warehouse(cell, bucket):
    """Gives a cell's bucket the table `sales.orders`, with the row 1."""
    cell.rest("PUT", f"buckets/{bucket}/iceberg", json={"enabled": True})
    catalog = catalog_at(cell, bucket)
    catalog.create_namespace("sales")
    catalog.create_table("sales.orders", SCHEMA).append(rows(1))
    return bucket
