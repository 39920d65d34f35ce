"""Whether this process serves a lone client, whose requests skip what only serves a batch.

The HTTP server reports its requests here. Other processes therefore always batch.
"""

# Among several busy connections, a request is often the only one for a moment.
_IN_A_ROW = 3

is_alone = False
_active = _last_connection = _streak = 0


def begin_request(connection: int) -> None:
    """`connection` is any number that tells it from the other open ones."""
    global is_alone, _active, _last_connection, _streak
    _streak = _streak + 1 if connection == _last_connection else 1
    is_alone = not _active and _streak >= _IN_A_ROW
    _active += 1
    _last_connection = connection


def end_request() -> None:
    """Called once for each `begin_request`."""
    global is_alone, _active
    _active -= 1
    is_alone = False
