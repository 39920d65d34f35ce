"""PostgreSQL starts although root's umask keeps its account out of the sockets' parent."""

import shutil
import tempfile
from pathlib import Path

from objstore_site.embedded.postgres import EmbeddedPostgres
from tests.support.postgres_servers import execute


def test_the_server_passes_through_a_private_directory_to_its_sockets(request):
    home = Path(tempfile.mkdtemp(prefix="objstore-test-"))
    request.addfinalizer(lambda: shutil.rmtree(home))
    home.chmod(0o711)
    (home / "run").mkdir(mode=0o700)
    server = EmbeddedPostgres(home / "postgresql", home / "run" / "postgresql")
    request.addfinalizer(server.stop)

    server.start()

    assert execute(server, "SELECT 1") == 1
