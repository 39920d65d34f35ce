"""Readiness: what keeps a gateway from serving is named."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from types import SimpleNamespace

import pytest

from objects.services.reports.readiness import Readiness
from objstore_core.base.config import Config
from objstore_core.base.db.pools import Lanes
from objstore_core.base.readiness_codes import ReadinessCode
from tests.support.local_store import wait_for

PATIENCE_S = 120.0
NOWHERE = "redis://127.0.0.1:1/0"


class Store:
    def __init__(self, url: str) -> None:
        patient = {"DATABASE_URL": url, "OBJSTORE_DATABASE_CONNECT_TIMEOUT_S": "120"}
        self.lanes = Lanes(Config.from_env(patient).database)
        self.segments = SimpleNamespace(
            is_database_outdated=False, has_fenced_drive=lambda _: False
        )

    async def ask(self, question):
        return await asyncio.to_thread(question)


@pytest.fixture
async def store(module_database: str) -> AsyncIterator[Store]:
    opened = Store(module_database)
    yield opened
    await opened.lanes.close()


async def test_too_few_drives_are_named(store: Store, redis_url: str) -> None:
    readiness = Readiness(store, redis_url, answer_within_s=PATIENCE_S)

    assert await readiness.problems() == ["0 drives active, 2 needed"]
    await readiness.close()


async def test_redis_that_does_not_answer_is_only_a_warning(store: Store) -> None:
    readiness = Readiness(store, NOWHERE, answer_within_s=PATIENCE_S)

    assert await readiness.problems() == ["0 drives active, 2 needed"]
    await asyncio.to_thread(wait_for, lambda: readiness.warning, "the warning")
    assert readiness.warning == "Redis is unreachable"
    await readiness.close()


async def test_a_database_that_does_not_answer_is_named(
    module_database: str, redis_url: str
) -> None:
    readiness = Readiness(
        Store(module_database + "_of_nobody"), redis_url, answer_within_s=PATIENCE_S
    )

    assert await readiness.problems() == ["the database is unreachable"]
    await readiness.close()


async def test_the_code_tells_fenced_drives_from_missing_ones(store: Store) -> None:
    missing = await Readiness(store, "", answer_within_s=PATIENCE_S).check()
    store.segments.has_fenced_drive = lambda _: True
    fenced = await Readiness(store, "", answer_within_s=PATIENCE_S).check()

    assert missing.code is ReadinessCode.TOO_FEW_DRIVES
    assert fenced.code is ReadinessCode.WRITE_TEST_FAILED
