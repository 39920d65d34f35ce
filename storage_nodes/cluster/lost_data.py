"""How much is recorded as lost, and how every report words that."""

from objstore_core.base.wording import counted
from objstore_core.django_helpers import statements

_COUNTS = """
SELECT count(DISTINCT version_id), count(DISTINCT part_id), count(DISTINCT segment_id)
  FROM lost_extents()
 WHERE part_id IS NULL OR EXISTS (SELECT FROM part WHERE id = part_id OFFSET 0)
"""


def counts() -> dict[str, int]:
    """The lost `versions`, the lost `parts` of open uploads, and the `segments` that hold them."""
    return dict(zip(("versions", "parts", "segments"), statements.rows(_COUNTS)[0], strict=True))


def advice(lost: dict[str, int]) -> tuple[str, str]:
    """The problem and its remedy, given `counts` that are not all zero."""
    kinds = ((lost["versions"], "object version"), (lost["parts"], "uploaded part"))
    what = " and ".join(counted(count, noun) for count, noun in kinds if count)
    return (
        f"{what} cannot be read: the data is missing or damaged beyond repair.",
        "`objstore durability lost` names them. Upload them again, or delete them.",
    )
