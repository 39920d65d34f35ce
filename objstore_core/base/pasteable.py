"""Completes the commands that a message names, so that they work in any shell and directory."""

from __future__ import annotations

import re
import shlex

from objstore_core.base.config import config
from objstore_core.base.errors import ConfigurationError

# Not one that is meant for another host, whose home may differ.
_QUOTED = re.compile(r"`(objstore [^`\n]+)`(?! there| on (?!this))")
_NEEDS_NO_HOME = re.compile(r"objstore (server|help|completion)\b|.* --(home|help)\b")
# What follows is passed on to another program.
_END_OF_OPTIONS = re.compile(r" -- |$")


def command(line: str) -> str:
    """A command line with this store's `--home`."""
    try:
        flag = f" --home {shlex.quote(str(config().home))}"
    except ConfigurationError:
        return line
    if _NEEDS_NO_HOME.match(line):
        return line
    return _END_OF_OPTIONS.sub(lambda end: flag + end[0], line, count=1)


def text(message: str) -> str:
    """A message with that done to each command between backticks."""
    return _QUOTED.sub(lambda found: f"`{command(found[1])}`", message)
