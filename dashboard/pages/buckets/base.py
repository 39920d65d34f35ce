"""What the pages of one bucket share. Keys travel in the query: browsers rewrite `..` in paths."""

from __future__ import annotations

import re
from functools import cached_property
from typing import Any, ClassVar

from django.http import HttpResponse
from django.urls import reverse
from django.utils.http import urlencode

from buckets.models import Bucket
from core.errors import (
    AccessDenied,
    AccountProblem,
    InvalidArgument,
)
from core.names import is_bucket_name
from dashboard.views import PageView
from rest.configuration import Json
from tenants.models import Role

TABS = {
    "objects": "Objects",
    "settings": "Settings",
    "protection": "Protection",
    "acl": "Permissions",
    "policy": "Policy",
    "cors": "CORS",
    "lifecycle": "Lifecycle",
    "tiering": "Tiering",
    "replication": "Replication",
    "notifications": "Notifications",
    "website": "Website",
    "cdn": "CDN",
    "logging": "Logs",
    "inventory": "Inventory",
    "connect": "Connect",
}


def folder_of(key: str) -> str:
    return key[: key.removesuffix("/").rfind("/") + 1]


class BucketPage(PageView):
    role = Role.TENANT_USER
    section = "buckets"
    tab: ClassVar[str] = "objects"

    @property
    def bucket(self) -> str:
        return str(self.kwargs["bucket"])

    @cached_property
    def chosen_tenant(self) -> str | None:
        """An operator acts for the bucket's owner, so that a link to any bucket works."""
        if not (self.identity.is_operator and is_bucket_name(self.bucket)):
            return None
        owners = Bucket.objects.filter(name=self.bucket).values_list("tenant__name", flat=True)
        return owners.first()

    @property
    def resource(self) -> str:
        return f"buckets/{self.bucket}"

    @property
    def prefix(self) -> str:
        return self.request.GET.get("prefix", "")

    @property
    def key(self) -> str:
        if not (key := self.request.GET.get("key")):
            raise InvalidArgument("The address names no object.")
        return key

    @property
    def version(self) -> str | None:
        return self.request.GET.get("version") or None

    def url(self, name: str = "objects", **query: Any) -> str:
        given = urlencode({name: value for name, value in query.items() if value}, doseq=True)
        return f"{reverse(f'ui:bucket_{name}', args=[self.bucket])}?{given}".removesuffix("?")

    def if_allowed(self, path: str, **query: Any) -> Any:
        """A resource below the bucket that the page can do without; None if it is denied."""
        try:
            return self.api.get(f"{self.resource}/{path}", **query)
        except (AccessDenied, AccountProblem):
            return None

    @cached_property
    def versioning(self) -> Json:
        return self.if_allowed("versioning") or {}

    def crumbs(self, prefix: str, **query: Any) -> list[tuple[str, str]]:
        return [(self.bucket, self.url(**query))] + [
            (name[1] or "(no name)", self.url(prefix=prefix[: name.end()], **query))
            for name in re.finditer(r"([^/]*)/", prefix)
        ]

    def show(self, template: str, **context: Any) -> HttpResponse:
        shared = {
            "bucket": self.bucket,
            "tabs": [(name, label, self.url(name)) for name, label in TABS.items()],
            "title": TABS[self.tab],
            "status": self.if_allowed("policy-status"),
            "usage": self.if_allowed("usage"),
            "versioning": self.versioning,
        }
        return self.render(f"dashboard/buckets/{template}.html", shared | context)
