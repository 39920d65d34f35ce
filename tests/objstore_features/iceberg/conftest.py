"""A warehouse of the in-process store, behind a port that real clients can reach."""

import asyncio
from importlib import import_module

import pytest
import requests
import uvicorn

from objstore_core.base.config import config
from objstore_core.base.io import bridge
from tests.support.iceberg import SCHEMA, connect, rows


@pytest.fixture(scope="module")
def endpoint(site):
    gateway = import_module("objstore_api.s3.gateway").Gateway(config(), site.store)
    options = {"interface": "asgi3", "lifespan": "off", "log_config": None, "date_header": False}
    server = uvicorn.Server(uvicorn.Config(gateway.serve, port=0, **options))

    async def start():
        serving = asyncio.create_task(server.serve())
        while not (server.started or serving.done()):  # noqa: ASYNC110 - uvicorn has no event
            await asyncio.sleep(0.01)
        return serving

    serving = bridge.run(start())
    yield f"http://127.0.0.1:{server.servers[0].sockets[0].getsockname()[1]}"
    server.should_exit = True
    bridge.run(asyncio.wait([serving]))


@pytest.fixture
def catalog(endpoint, api, bucket):
    api.put(f"buckets/{bucket}/iceberg", {"enabled": True}, expect=200)
    made = connect(endpoint, bucket, api.key)
    made.create_namespace("sales")
    return made


@pytest.fixture
def orders(catalog):
    table = catalog.create_table("sales.orders", SCHEMA)
    table.append(rows(1))
    return table


@pytest.fixture
def rest(catalog, endpoint, api, bucket):
    """Sends a request below the warehouse's prefix, and returns the answer's JSON."""
    token = requests.post(
        f"{endpoint}/_iceberg/v1/oauth/tokens",
        {"grant_type": "client_credentials"},
        auth=(api.key.access_key, api.key.secret_key),
    ).json()["access_token"]

    def send(method, path, body=None, expect=200, **query):
        url, headers = (
            f"{endpoint}/_iceberg/v1/{bucket}/{path}",
            {"Authorization": f"Bearer {token}"},
        )
        response = requests.request(method, url, json=body, params=query, headers=headers)
        assert response.status_code == expect, response.text
        return response.json() if response.content else None

    return send
