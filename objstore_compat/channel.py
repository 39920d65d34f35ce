"""The argument `find_file` of `ChannelServer`."""

from collections.abc import Callable
from dataclasses import dataclass

from storage_nodes.formats.shard_name import FileName
from storage_nodes.node.drafts import OpenFile
from storage_nodes.node.open_files import Place


@dataclass(frozen=True)
class CallbackFiles:
    """Adapts the callback to the one method of `OpenFiles` that a data channel calls."""

    find_file: Callable[[str, FileName], OpenFile]

    def find(self, place: Place, name: FileName) -> OpenFile:
        """Return the file that is open under the place's handle."""
        _, handle = place
        return self.find_file(handle, name)
