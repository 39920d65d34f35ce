"""The passphrase prompt on a terminal."""

from unittest.mock import Mock

import pytest

from objstore_core.base.errors import InvalidArgument
from objstore_site.keys import passphrase


def test_ctrl_c_is_one_sentence(monkeypatch):
    monkeypatch.setattr("sys.stdin", Mock(isatty=lambda: True))
    monkeypatch.setattr("getpass.getpass", Mock(side_effect=KeyboardInterrupt))

    with pytest.raises(InvalidArgument, match="Interrupted"):
        passphrase.read(None, is_new=False)
