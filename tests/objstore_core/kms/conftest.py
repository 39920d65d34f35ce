"""The tests here use the in-process store."""

from tests.support.in_process.fixtures import *  # noqa: F403
