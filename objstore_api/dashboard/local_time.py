"""Pages show and take times in the browser's time zone, which base.js puts in a cookie."""

from __future__ import annotations

from datetime import UTC, tzinfo
from functools import cache
from typing import Any
from zoneinfo import ZoneInfo, available_timezones

from django.http import HttpRequest
from django.utils import timezone

from objstore_api.rest.in_process import Api

COOKIE = "time_zone"

_known_zones = cache(available_timezones)


def zone_of(request: HttpRequest) -> tzinfo:
    """The browser's time zone, or UTC if it is missing or unknown."""
    name = request.COOKIES.get(COOKIE, "UTC")
    return ZoneInfo(name) if name != "UTC" and name in _known_zones() else UTC


class UtcApi(Api):
    """Keeps REST resources in UTC. Their serializers would follow the page's time zone."""

    def call(self, *arguments: Any, **options: Any) -> Any:
        with timezone.override(UTC):
            return super().call(*arguments, **options)
