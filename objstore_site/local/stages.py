"""The purposes for which the runner starts `prepare_store`."""

from enum import StrEnum

# The exit code with which `COMPARE` asks for `RECOVER`.
NEEDS_RECOVERY = 75


class Stage(StrEnum):
    # Prepare the database, unless it differs from the drives.
    COMPARE = "compare"
    # Rebuild or merge. The embedded PostgreSQL is stopped before and afterwards.
    RECOVER = "recover"
    # Prepare the database as it is.
    PREPARE = "prepare"
    # Take in new disks and save the keys, while the store runs.
    REFRESH = "refresh"
