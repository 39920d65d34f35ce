"""The switch for public downloads, which adds or removes one statement of the bucket's policy."""

from __future__ import annotations

from contextlib import suppress
from fnmatch import fnmatchcase
from typing import Any

from django.contrib import messages

from objstore_api.dashboard import policy_builder
from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.dashboard.pages.buckets.editing import SettingsForm
from objstore_api.dashboard.pages.buckets.fields import flag
from objstore_api.rest.configuration import Json
from objstore_core.base.errors import InvalidRequest, NoSuchConfiguration


class PublicDownloadsForm(SettingsForm):
    part, title = "policy", "Public downloads"

    enabled = flag(
        "Anyone can download this bucket's objects",
        help_text="It does not let them list or upload. Other policy statements still apply.",
    )

    def prepare(self, view: BucketPage) -> None:
        self._view = view
        self._policy = {name: value for name, value in self.initial.items() if name != "etag"}
        self._statement = policy_builder.examples(view.bucket)["Public downloads"]
        statements = policy_builder.statements_of(self._policy)
        self._others = [one for one in statements if _plain(one) != self._statement]
        # A wider statement, which the switch must neither remove nor hide.
        self._is_granted = any(_covers(one, self._statement["Resource"]) for one in self._others)
        self.initial["enabled"] = self._is_granted or statements != self._others

    def document(self) -> Json:
        if not self.cleaned_data["enabled"]:
            if self._is_granted:
                raise InvalidRequest(
                    "Another statement lets anyone download. Change it under Sharing, Policy."
                )
            return self._policy | {"Statement": self._others} if self._others else {}
        with suppress(NoSuchConfiguration):
            if (self._view.if_allowed("public-access") or {}).get("restrict_public_buckets"):
                raise InvalidRequest(
                    "Public access is blocked. Allow it under Sharing, Permissions."
                )
        if self.initial["enabled"]:
            return self._policy
        return policy_builder.extended(self._policy, [self._statement])

    def after_save(self, view: BucketPage) -> None:
        is_public = (view.if_allowed("policy-status") or {}).get("is_public")
        if is_public and not self.cleaned_data["enabled"]:
            messages.warning(
                view.request, "Another statement or the ACL still gives public access."
            )


def _plain(value: Any) -> Any:
    """Without the differences in spelling between tools, such as lists of one."""
    if isinstance(value, list) and len(value) == 1:
        return value[0]
    if isinstance(value, dict):
        value = {name: _plain(one) for name, one in value.items() if name != "Sid"}
    return "*" if value == {"AWS": "*"} else value


def _covers(statement: Json, resource: str) -> bool:
    plain = _plain(statement)

    def matches(name: str, wanted: str) -> bool:
        patterns = plain.get(name, [])
        patterns = [patterns] if isinstance(patterns, str) else patterns
        return any(fnmatchcase(wanted, one.lower()) for one in patterns)

    is_open = plain["Effect"] == "Allow" and plain.get("Principal") == "*"
    is_open = is_open and not plain.get("Condition")
    return is_open and matches("Action", "s3:getobject") and matches("Resource", resource)
