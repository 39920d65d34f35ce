"""What keeps a store from starting, said to a person."""

from __future__ import annotations

from objstore_core.base.complaint import Complaint

__all__ = ["Complaint", "RestartNeeded"]


class RestartNeeded(BaseException):
    """A recovery has begun or ended, so the runner must stop everything and start again."""
