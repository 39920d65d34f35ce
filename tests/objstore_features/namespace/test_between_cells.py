"""What a cell of the first release sends, a later one must understand."""

import inspect
import json
from dataclasses import replace

import msgspec
import pytest

from objstore_core.base.errors import InvalidArgument, OperationAborted
from objstore_core.base.lease_service import LeaseService
from objstore_features.namespace.directory import cells
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.transport import calls, trust
from objstore_features.namespace.transport.forwarding import Envelope
from objstore_site.cell import operations  # noqa: F401 - it registers all operations
from tests.support.repository import REPOSITORY

GOLDEN = json.loads((REPOSITORY / "tests/golden/namespace-1.json").read_text())
SECOND = json.loads((REPOSITORY / "tests/golden/namespace-2.json").read_text())
TOKEN = GOLDEN["token"]
WEST = Membership(
    id="",
    secret=bytes.fromhex(GOLDEN["secret"]),
    cell="west",
    directory="east",
    term=1,
    version="",
    silent_s=0,
    cells={},
    is_isolated=False,
)


def test_keys_derive_from_the_secret_and_a_request_is_for_one_cell():
    assert {purpose: WEST.key(purpose).hex() for purpose in GOLDEN["keys"]} == GOLDEN["keys"]
    assert trust.is_for_this_cell(WEST, GOLDEN["keys"]["requests to west"].encode())
    assert not trust.is_for_this_cell(WEST, trust.credential(WEST, "east"))


def test_a_forwarded_request_and_an_error_are_understood():
    envelope = msgspec.json.decode(GOLDEN["forwarded"], type=Envelope)
    assert (envelope.peer, envelope.tls_version, envelope.is_stale) == ("192.0.2.7", "1.3", True)
    assert isinstance(calls.decode_error(GOLDEN["error"]), OperationAborted)


@pytest.mark.parametrize(
    ("name", "arguments"), [*GOLDEN["operations"].items(), *SECOND["operations"].items()]
)
def test_an_operation_still_takes_its_first_arguments(name, arguments):
    function = calls.OPERATIONS[name]
    own = ("store", "data") if inspect.iscoroutinefunction(function) else ()
    assert inspect.signature(function).bind(*own, **dict.fromkeys(arguments.split()))


@pytest.mark.parametrize("pasted", [TOKEN, f' "{TOKEN}"\r\n', f"{TOKEN[:70]}\n  {TOKEN[70:]}"])
def test_a_token_is_read_as_people_paste_it(pasted):
    addresses, _, code = cells._parse_token(pasted)
    assert (addresses, code) == (["east.example.org:9007"], "the-code")


@pytest.mark.parametrize("pasted", ["", TOKEN[:-40], TOKEN[30:], "objstore-namespace-1.é"])
def test_a_damaged_token_is_refused(pasted):
    with pytest.raises(InvalidArgument, match="not a whole token"):
        cells.join(pasted, "west", ["west.example.org"], "operator")


def test_every_operation_is_in_a_golden_file():
    recorded = GOLDEN["operations"].keys() | SECOND["operations"].keys()
    assert calls.OPERATIONS.keys() == recorded


def test_a_cell_accepts_both_secrets_during_a_rotation_and_only_one_afterwards():
    former, rotated = trust.credential(WEST, "west"), replace(WEST, secret=bytes(32))
    assert trust.is_for_this_cell(replace(rotated, other_secret=WEST.secret), former)
    assert not trust.is_for_this_cell(rotated, former)


def test_a_witness_token_is_read_as_people_paste_it_and_refused_if_it_is_cut():
    token = SECOND["witness_token"]
    service = LeaseService.from_token(f' "{token[:60]}\r\n  {token[60:]}"\n')
    assert service == tuple(SECOND["lease_service"])
    assert service.client_address("_witness") == "[2001:db8::7]:9009"
    for damaged in ("", token[:-9], token[30:], TOKEN):
        with pytest.raises(InvalidArgument, match="not a whole token"):
            LeaseService.from_token(damaged)
