"""What the pages of one bucket share. Keys travel in the query: browsers rewrite `..` in paths."""

from __future__ import annotations

import re
from functools import cached_property
from typing import Any, ClassVar

from django.http import HttpResponse
from django.urls import reverse
from django.utils.http import urlencode

from buckets.models import Bucket
from objects.services.denials import probing
from objects.values.client import MFA_HEADER
from objstore_api.dashboard.tabs import Tab, tab_rows
from objstore_api.dashboard.views import PageView
from objstore_api.rest.configuration import Json
from objstore_core.base.errors import (
    AccessDenied,
    AccountProblem,
    AuditUnavailable,
    InvalidArgument,
)
from objstore_core.base.names import is_bucket_name
from objstore_core.tenants.models import Role

# The label of each page, and the actions of which a user needs one to see its tab.
TAB_GROUPS = {
    "Objects": {"objects": ("Objects", "")},
    "Tables": {"iceberg": ("Tables", "GetBucketPolicy")},
    "Sharing": {
        "connect": ("Connect", ""),
        "policy": ("Policy", "GetBucketPolicy"),
        "acl": (
            "Permissions",
            "GetBucketAcl GetBucketPublicAccessBlock GetBucketOwnershipControls",
        ),
        "cors": ("CORS", "GetBucketCORS"),
        "website": ("Website", "GetBucketWebsite"),
        "cdn": ("CDN", "GetBucketWebsite"),
    },
    "Data": {
        "lifecycle": ("Lifecycle", "GetLifecycleConfiguration"),
        "tiering": ("Tiering", "GetIntelligentTieringConfiguration"),
        "replication": ("Replication", "GetReplicationConfiguration"),
        "inventory": ("Inventory", "GetInventoryConfiguration"),
    },
    "Activity": {
        "traffic": ("Traffic", ""),
        "notifications": ("Notifications", "GetBucketNotification"),
        "logging": ("Logs", "GetBucketLogging"),
        "audit": ("Audit", "GetBucketLogging"),
    },
    "Settings": {
        "settings": ("General", "ListBucket GetBucketVersioning GetBucketTagging DeleteBucket"),
        "protection": ("Protection", "GetEncryptionConfiguration GetBucketObjectLockConfiguration"),
    },
}
TABS = {name: label for pages in TAB_GROUPS.values() for name, (label, _) in pages.items()}
_ADMIN_TABS = {"traffic"}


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
            with probing():
                return self.api.get(f"{self.resource}/{path}", **query)
        except AccessDenied, AccountProblem:
            return None
        except AuditUnavailable:
            if self.tab != "audit":  # that page explains a full backlog, and can raise its limit
                raise
            return None

    def may(self, action: str, key: str | None = None) -> bool:
        """Whether to offer an action on the bucket, on a key, or on anything in a folder."""
        return self.capabilities.may(action, key)

    @cached_property
    def is_admin(self) -> bool:
        """Whether the user administers the tenant that owns the bucket."""
        bucket = self.capabilities.found.bucket
        is_own = bucket is not None and bucket.tenant_id == self.tenant.id
        return is_own and Role.TENANT_ADMIN in self.identity.roles

    @property
    def is_warehouse(self) -> bool:
        bucket = self.capabilities.found.bucket
        return bucket is not None and bucket.plan.is_warehouse

    @property
    def mfa_headers(self) -> dict[str, str]:
        """For a REST call, if the posted form has a code of the user's authenticator."""
        code = self.request.POST.get("mfa_code", "").strip()
        return {MFA_HEADER: f"{self.request.user.get_username()} {code}"} if code else {}

    def _tabs(self) -> dict[str, list[Tab]]:
        def is_offered(name: str, actions: str) -> bool:
            if name in _ADMIN_TABS:
                return self.is_admin
            if name == "iceberg" and self.is_warehouse:
                return True
            return not actions or any(self.may(f"s3:{one}") for one in actions.split())

        groups = {
            group: [
                Tab(label, self.url(name), name == self.tab)
                for name, (label, actions) in pages.items()
                if name == self.tab or is_offered(name, actions)
            ]
            for group, pages in TAB_GROUPS.items()
        }
        return tab_rows(groups)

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
            **self._tabs(),
            "title": TABS[self.tab],
            "status": self.if_allowed("policy-status"),
            "usage": self.if_allowed("usage"),
            "versioning": self.versioning,
        }
        return self.render(f"dashboard/buckets/{template}.html", shared | context)
