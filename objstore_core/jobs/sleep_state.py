"""Whether an idle single host has paused its heartbeats. `workers.runtime.sleep` decides that.

The dispatcher says so with the name of its database connection. That needs no write, and no longer
counts once the dispatcher dies or hangs.
"""

from __future__ import annotations

from objstore_core.django_helpers import statements

_NAME = "objstore dispatcher (asleep)"
_IS_ASLEEP = """
SELECT EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database()
                  AND application_name = %s AND state_change > now() - interval '15 s')
"""


def is_asleep() -> bool:
    """If so, the last heartbeats still hold, whatever their age."""
    return bool(statements.one(_IS_ASLEEP, _NAME))


def announce() -> None:
    """It lasts for as long as this thread's connection is in use."""
    statements.one("SELECT set_config('application_name', %s, false)", _NAME)


def withdraw() -> None:
    """Readers go by the age of the heartbeats again."""
    statements.changed("RESET application_name")
