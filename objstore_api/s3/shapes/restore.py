"""The RestoreRequest document."""

import re

from objstore_api.s3.shapes.xml import parse
from objstore_core.base.errors import MalformedXML


def parse_days(body: bytes) -> int | None:
    """The retrieval speed is accepted and ignored."""
    request = parse(body, "RestoreRequest")
    request.only("Days", "GlacierJobParameters", "Tier", "Description")
    days = request.value("Days")
    if days is not None and not re.fullmatch(r"-?[0-9]{1,10}", days.strip()):
        raise MalformedXML("Days must be a whole number.")
    return None if days is None else int(days)
