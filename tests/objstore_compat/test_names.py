"""Moved and removed names are found where a release had them, and cost nothing until then."""

import subprocess
import sys
from importlib import import_module

import pytest

from objstore_core.base.errors import StoreError
from tests.support.repository import REPOSITORY

FORWARDED = (REPOSITORY / "tests/objstore_compat/forwarded-names.txt").read_text().split()


@pytest.mark.parametrize("dotted", FORWARDED)
def test_a_module_offers_a_released_name_but_not_an_unknown_one(dotted):
    path, _, name = dotted.rpartition(".")
    module = import_module(path)

    assert hasattr(module, name)
    with pytest.raises(AttributeError, match=f"module '{path}' has no attribute 'unknown'"):
        _ = module.unknown


def test_only_the_name_in_use_is_imported():
    code = """
import sys, storage_nodes.node.channel, objstore_core.base.hashing.md5
before = set(sys.modules)
from objstore_core.base.errors import InvalidSecurity
print(*sorted(set(sys.modules) - before))
"""

    output = subprocess.check_output([sys.executable, "-c", code], cwd=REPOSITORY, text=True)

    assert output.split() == ["objstore_compat", "objstore_compat.errors"]


@pytest.mark.parametrize(
    ("code", "status"),
    [
        ("AllAccessDisabled", 403),
        ("IllegalLocationConstraintException", 400),
        ("InvalidSecurity", 403),
        ("MaxMessageLengthExceeded", 400),
        ("MissingRequestBodyError", 400),
        ("PermanentRedirect", 301),
    ],
)
def test_an_error_has_its_code_and_status(code, status):
    with pytest.raises(StoreError) as raised:
        raise getattr(import_module("core.errors"), code)()

    assert (raised.value.public.code, raised.value.status) == (code, status)


@pytest.mark.parametrize(
    ("module", "name", "value"),
    [
        ("core.hashing.md5_kernel", "BYTE", "i8"),
        ("objects.recent", "TURN_S", "15.0"),
        ("objstore_backup.schedule", "RETRY_S", "300.0"),
        ("objstore_backup.schedule", "MAX_RETRY_S", "3600.0"),
        ("objstore_namespace.mirror.sender", "SCAN_PAGE", "1000"),
        ("s3.website.compression", "MIN_BYTES", "256"),
        ("workers.anti_entropy", "PAGE", "50000"),
    ],
)
def test_a_constant_has_its_released_value(module, name, value):
    assert str(getattr(import_module(module), name)) == value


def test_moved_functions_take_their_released_arguments():
    assert import_module("s3.shapes.tagging").parse_tagging_header("a=b%20c") == {"a": "b c"}
    assert import_module("objects.listing").after_prefix("a") == "b"
