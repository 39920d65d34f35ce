"""Marks the deletions of `mc mirror`, which must recognize their events to mirror both ways."""

from __future__ import annotations

import re

from objstore_api.s3.wire import Call
from objstore_core.base import request_context

_AGENT = re.compile(r"mc-mirror:[\w.-]{1,64}", re.ASCII)


def mark_deletion(call: Call) -> None:
    """Add the agent to the operation that the change feed records, after a space."""
    agent, context = (
        _AGENT.search(call.headers.get("user-agent", "")),
        request_context.current.get(),
    )
    if agent is not None and context is not None:
        context.operation = f"{call.operation.name} {agent[0]}"
