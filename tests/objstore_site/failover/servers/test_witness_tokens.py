"""What `objstore witness` does with the token that it is given."""

import asyncio
from contextlib import ExitStack

import pytest

from objstore_core.base.errors import InvalidRequest
from objstore_core.base.lease_service import WITNESS, LeaseService
from objstore_core.base.names import new_id
from objstore_site.cell import witness
from objstore_site.cell.leases import first_start
from objstore_site.cell.leases.member import Member
from tests.support.local_store import free_ports, wait_for


def test_an_outdated_token_leaves_the_present_data(tmp_path):
    members = {"east": "127.0.0.1:1", "west": "127.0.0.1:3"}
    members[WITNESS] = f"127.0.0.1:{free_ports(2)[0]}"
    old, new = (LeaseService(str(new_id()), "ab" * 32, members).token() for _ in range(2))
    (data := witness._member(tmp_path, new, None).directory / "data").touch()

    assert witness._member(tmp_path, old, None).directory != data.parent

    assert witness._member(tmp_path, new, None).directory == data.parent
    assert data.exists()


def test_a_witness_without_data_waits_for_the_cells_and_starts_only_once(tmp_path):
    ports = dict(zip(("east", "west", WITNESS), free_ports(6)[::2], strict=True))
    addresses = {site: f"127.0.0.1:{port}" for site, port in ports.items()}
    service = LeaseService(str(new_id()), "ab" * 32, addresses)
    own, emptied = (witness._member(tmp_path / name, service.token(), None) for name in "ab")

    def is_refused(member, within_s=60):
        try:
            asyncio.run(asyncio.wait_for(first_start.refuse_lost_data(member), within_s))
        except InvalidRequest:
            return True
        return False

    with pytest.raises(TimeoutError):
        is_refused(own, within_s=0.5)
    with ExitStack() as running:

        def start(member):
            member.directory.mkdir(exist_ok=True)
            process = member.start(member.command(), tmp_path, tmp_path / "log")
            running.callback(running.enter_context(process).kill)

        for cell in ("east", "west"):
            start(Member(service, cell, tmp_path / cell, "127.0.0.1", ports[cell]))
        assert not is_refused(own)
        start(own)
        wait_for(lambda: is_refused(emptied), "the refusal")
    assert not is_refused(own)
