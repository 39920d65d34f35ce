"""How a call to a destination fails."""

from objstore_core.base.errors import AccessDenied


class Unavailable(Exception):
    """The destination did not answer, or is overloaded. One object alone may be the cause."""


class Down(Unavailable):
    """The destination accepts nothing at the moment, whatever the object."""


class Refused(Exception):
    """The destination refused this change."""


class Denied(Refused):
    """The remote's key lacks a permission."""


class InvalidParts(Refused):
    """The remote cannot complete an upload from the listed parts."""


class SendAlone(Exception):
    """The change's batch failed as a whole, which says nothing about the change itself."""


def reason_of(error: Exception) -> str:
    """The error as a report shows it, and as PostgreSQL can store it."""
    text = str(error) or type(error).__name__
    if isinstance(error, AccessDenied):  # its note names the deciding statement
        text = " ".join((text, *getattr(error, "__notes__", ())))
    return text.replace("\0", "").encode(errors="replace").decode()[:2000]
