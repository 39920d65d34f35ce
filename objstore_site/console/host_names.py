"""Host names with an underscore, as Compose services have them."""

from __future__ import annotations

import re

from django.http import request

_HOST_AND_PORT = re.compile(r"([a-z0-9._-]+|\[[a-f0-9]*:[a-f0-9.:]+\])(?::([0-9]+))?")


def allow_underscores() -> None:
    """Django refuses them and has no setting for it. `ALLOWED_HOSTS` still applies."""
    request.host_validation_re = _HOST_AND_PORT
