"""Judges a failed connection by its message. The store asks `pg_isready` instead."""

_TEMPORARY = ("the database system is", "too many clients", "timeout", "closed the connection")


def is_temporary(message: str) -> bool:
    """Whether a connection that failed with this message may succeed later."""
    return any(sign in message for sign in _TEMPORARY)
