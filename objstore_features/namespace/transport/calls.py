"""Operations that cells call on each other. See docs/formats/namespace.md."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any, TypeVar

import orjson

from objstore_core.base.errors import CellUnavailable, IncompleteBody, InternalError, StoreError
from objstore_core.base.io import bridge, progress
from objstore_core.base.io.streams import Body
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.transport import trust
from objstore_features.namespace.transport.connection import Connection
from objstore_features.namespace.transport.pool import Pool, pool_of

F = TypeVar("F", bound=Callable[..., Any])

PREFIX = "/v1/"
# The arguments are JSON of this length. The rest of the body, if any, is an object's data.
ARGUMENTS_HEADER = b"x-objstore-arguments"
TIMEOUT_S = 20.0

# A blocking operation takes its arguments by name. A coroutine gets the store and the data first.
OPERATIONS: dict[str, Callable[..., Any]] = {}


def operation(function: F) -> F:
    """Offer a function to other cells, under its own name."""
    assert function.__name__ not in OPERATIONS, function.__name__
    OPERATIONS[function.__name__] = function
    return function


class Response:
    """The data that an operation returns, as a `Stream`."""

    def __init__(self, pool: Pool, connection: Connection) -> None:
        self._pool = pool
        self._connection: Connection | None = connection

    async def next(self) -> bytes:
        assert self._connection is not None
        piece = await self._pool.wait(self._connection, self._connection.read())
        progress.advance()
        return bytes(piece)

    async def close(self) -> None:
        connection, self._connection = self._connection, None
        if connection is not None:
            self._pool.give_back(connection)

    async def json(self) -> Any:
        try:
            content = bytearray()
            while piece := await self.next():
                content += piece
            return orjson.loads(content)
        finally:
            await self.close()


async def request(
    pool: Pool, name: str, arguments: dict[str, Any], data: Body | None = None
) -> Response:
    """Start an operation. Its error is raised here; after `CellUnavailable` it may have run."""
    encoded = orjson.dumps(arguments)
    data_bytes = (data.length or 0) if data else 0
    headers = [
        (b"host", b"cell"),
        (trust.HEADER, pool.credential),
        (ARGUMENTS_HEADER, b"%d" % len(encoded)),
        (b"content-length", b"%d" % (len(encoded) + data_bytes)),
    ]
    connection = await pool.take()
    response = Response(pool, connection)
    try:
        connection.begin("POST", f"{PREFIX}{name}".encode(), headers, encoded)
        while data and not connection.is_response_complete and (piece := await data.read()):
            await pool.wait(connection, connection.write(piece))
            data_bytes -= len(piece)
        connection.is_request_sent = data_bytes == 0
        if not (connection.is_request_sent or connection.is_response_complete):
            raise IncompleteBody("The data ended before its stated length.")
        if (await pool.wait(connection, connection.head())).status != 200:
            raise decode_error(await response.json())
    except BaseException:
        await response.close()
        raise
    return response


async def acall(
    here: Membership,
    cell: str,
    name: str,
    /,
    *,
    data: Body | None = None,
    timeout_s: float | None = TIMEOUT_S,
    **arguments: Any,
) -> Any:
    """The result of an operation at a cell."""
    try:
        async with asyncio.timeout(timeout_s):
            return await (await request(pool_of(here, cell), name, arguments, data)).json()
    except TimeoutError:
        raise CellUnavailable(f"The cell {cell} did not answer in time.") from None


def call(here: Membership, cell: str, name: str, /, **arguments: Any) -> Any:
    """`acall` for blocking code."""
    return bridge.run(acall(here, cell, name, **arguments))


def call_directory(
    here: Membership,
    function: Callable[..., Any],
    /,
    timeout_s: float = TIMEOUT_S,
    **arguments: Any,
) -> Any:
    """Run a blocking operation at the directory, in the caller's transaction if that is here."""
    if here.is_directory:
        return function(**orjson.loads(orjson.dumps(arguments)))
    try:
        return call(here, here.directory, function.__name__, timeout_s=timeout_s, **arguments)
    except CellUnavailable:
        raise directory_unavailable(here) from None


def directory_unavailable(here: Membership) -> CellUnavailable:
    return CellUnavailable(
        f"The directory in the cell {here.directory} is unreachable, so identities and bucket"
        " names cannot be changed now."
    )


def ask_all(
    here: Membership, cells: list[str], function: Any, /, **arguments: Any
) -> dict[str, Any]:
    """`call_all` for blocking code. This cell answers by itself, if it is among them."""
    others = [cell for cell in cells if cell != here.cell]
    answers = bridge.run(call_all(here, others, function.__name__, **arguments))
    if here.cell in cells:
        arguments.pop("timeout_s", None)
        answers[here.cell] = orjson.loads(orjson.dumps(function(**arguments)))
    return answers


async def call_all(
    here: Membership, cells: list[str], name: str, /, **arguments: Any
) -> dict[str, Any]:
    """The results of the cells that answer without an error."""

    async def attempt(cell: str) -> tuple[str, Any] | None:
        try:
            return cell, await acall(here, cell, name, **arguments)
        except StoreError:
            return None

    return dict(filter(None, await asyncio.gather(*map(attempt, cells))))


def encode_error(error: StoreError) -> bytes:
    details = {name: str(value) for name, value in error.details.items()}
    return orjson.dumps({"code": error.code, "message": error.message, "details": details})


def decode_error(sent: dict[str, Any]) -> StoreError:
    error = StoreError.table.get(sent["code"], InternalError)(sent["message"])
    error.details = sent["details"]
    return error
