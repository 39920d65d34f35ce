"""Drive groups. A group exists while a drive belongs to it; the default group always exists."""

from core.errors import InvalidArgument
from storage_nodes.models import Drive
from storage_nodes.policy import DEFAULT_GROUP, group_name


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
