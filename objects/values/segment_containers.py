"""How Swift clients name the container for the segments of large objects."""

# What clients append to a container's name for its segments. Both have the same length.
SEGMENTS_SUFFIXES = ("_segments", "+segments")


def partners_of(container: str) -> list[str]:
    """The containers that clients would use with this one for large objects."""
    if container.endswith(SEGMENTS_SUFFIXES):
        return [container[: -len(SEGMENTS_SUFFIXES[0])]]
    return [container + suffix for suffix in SEGMENTS_SUFFIXES]
