"""What `objstore witness` does with the token that it is given."""

from objstore_core.base.lease_service import WITNESS, LeaseService
from objstore_core.base.names import new_id
from objstore_site.cell import witness
from tests.support.local_store import free_ports


def test_an_outdated_token_leaves_the_present_data(tmp_path):
    members = {"east": "127.0.0.1:1", "west": "127.0.0.1:3"}
    members[WITNESS] = f"127.0.0.1:{free_ports(2)[0]}"
    old, new = (LeaseService(str(new_id()), "ab" * 32, members).token() for _ in range(2))
    (data := witness._member(tmp_path, new, None).directory / "data").touch()

    assert witness._member(tmp_path, old, None).directory != data.parent

    assert witness._member(tmp_path, new, None).directory == data.parent
    assert data.exists()
