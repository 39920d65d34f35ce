"""The manual's examples for pandas, DuckDB and a generated client."""

import pytest

from tests.clients.installed import HOME
from tests.manual.examples import examples
from tests.manual.terminal import open_terminal

ENVIRONMENT = HOME / "analytics"


@pytest.mark.cluster
@pytest.mark.skipif(
    not (ENVIRONMENT / ".installed").exists(), reason="NOT TESTED: `make clients` installs these"
)
def test_the_examples_print_what_the_page_shows():
    with open_terminal() as terminal:
        terminal.getting_started()
        terminal.python = str(ENVIRONMENT / "bin/python")
        terminal.install("openapi-python-client", ENVIRONMENT / "bin/openapi-python-client")
        terminal.run(*examples("analytics.md"))
