"""Drive groups. A group exists while a drive belongs to it; the default group always exists."""

from uuid import UUID

from objstore_core.base.errors import InvalidArgument
from objstore_core.django_helpers import statements
from storage_nodes.models import Drive, GroupReservation
from storage_nodes.policy import DEFAULT_GROUP, group_name

# The groups that are reserved for other tenants than the one whose id replaces the braces.
RESERVED_FOR_OTHERS = "ARRAY(SELECT group_name FROM group_reservation WHERE tenant_id <> {})"
_HOLDS_OTHER_GROUPS = """
    SELECT EXISTS (SELECT FROM segment WHERE state <> 'dead' AND drives && ARRAY[%s::integer]
                      AND split_part(storage_policy, '@', 2) <> %s)
"""


def names() -> list[str]:
    """All groups, sorted."""
    drives = Drive.objects.exclude(state=Drive.State.REMOVED)
    return sorted({DEFAULT_GROUP, *drives.values_list("group", flat=True)})


def existing(text: str) -> str:
    """The normalized name of a group; InvalidArgument if there is no such group."""
    name = group_name(text)
    if name != DEFAULT_GROUP and name not in names():
        raise InvalidArgument(f"No drive is in the group {name}. Groups: {', '.join(names())}.")
    return name


def size(name: str) -> int:
    """How many drives the group has."""
    return Drive.objects.filter(group=name).exclude(state=Drive.State.REMOVED).count()


def require_open_to(name: str, tenant_id: UUID | None) -> None:
    """InvalidArgument if the group is reserved for another tenant. None stands for all tenants."""
    reservation = GroupReservation.objects.filter(group=name).first()
    if reservation is not None and reservation.tenant_id != tenant_id:
        raise InvalidArgument(f"The group {name} is reserved for another tenant.")


def require_may_join(name: str, drive: Drive) -> None:
    """A drive must not bring other tenants' shards into a reserved group."""
    is_reserved = drive.group != name and GroupReservation.objects.filter(group=name).exists()
    if is_reserved and statements.one(_HOLDS_OTHER_GROUPS, drive.pk, name):
        raise InvalidArgument(
            f"The group {name} is reserved, and the drive holds other data. Put it into a group of"
            " its own first, and wait until rebalancing has emptied it."
        )
