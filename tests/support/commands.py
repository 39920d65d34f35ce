"""Management commands, run in this process."""

from __future__ import annotations

import json
from io import StringIO
from typing import Any
from unittest import mock

from django.core.management import call_command


def run(*arguments: str) -> str:
    """What a command writes."""
    out = StringIO()
    call_command(*arguments, stdout=out)
    return out.getvalue()


def run_json(*arguments: str) -> Any:
    """The document a command writes."""
    return json.loads(run(*arguments, "--json"))


class _Terminal(StringIO):
    def isatty(self) -> bool:
        return True


def run_on_terminal(*arguments: str, typed: str = "") -> str:
    """What a person sees, who answers with `typed`."""
    screen = _Terminal()
    with mock.patch("sys.stdin", _Terminal(typed)):
        call_command(*arguments, stdout=screen, stderr=screen)
    return screen.getvalue()
