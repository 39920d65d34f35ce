"""The admin's forms for a bucket and the parts of its configuration."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from django import forms

from buckets.configuration.access_logging import DATE_SOURCES
from buckets.configuration.acl import CANNED
from buckets.configuration.encryption import ALGORITHMS
from buckets.configuration.object_lock import MODES
from buckets.models import FAST, STRICT
from objstore_api.dashboard.access_forms import ApiForm, JsonField
from objstore_api.dashboard.pages.buckets.publishing import RULES_HELP
from objstore_api.rest.in_process import Api
from objstore_core.base.errors import NoSuchConfiguration
from objstore_core.base.names import check_bucket_name
from objstore_core.tenants.models import Tenant

_CANNED = [(name, name) for name in CANNED]


class NewBucketForm(ApiForm):
    title = "Create bucket"
    tenant = forms.ModelChoiceField(Tenant.objects.none())
    name = forms.CharField()
    acl = forms.ChoiceField(label="ACL", choices=_CANNED, initial="private")
    storage_policy = forms.CharField(
        required=False, help_text="Such as ec-6-3 or rep-3. Empty for the default."
    )

    def send(self, body: dict[str, Any]) -> Any:
        name, tenant = body.pop("name"), body.pop("tenant")
        check_bucket_name(name)
        return replace(self.api, tenant=tenant).put(f"{self.path}/{name}", body)


class PartForm(ApiForm):
    """Starts with what is stored, and refuses to overwrite a change made since."""

    etag = forms.CharField(required=False, widget=forms.HiddenInput)

    def __init__(self, api: Api, path: str) -> None:
        try:
            stored = api.send("GET", path)
            initial = {**stored.data, "etag": stored["ETag"]}
        except NoSuchConfiguration:
            initial = {}
        super().__init__(api, path, initial=initial)

    def send(self, body: dict[str, Any]) -> None:
        etag = body.pop("etag", None)
        condition = {"If-Match": etag} if etag else {"If-None-Match": "*"}
        method = "PUT" if body else "DELETE"
        self.api.send(method, self.path, body, headers=condition)


class VersioningForm(PartForm):
    title = "Versioning"
    enabled = forms.BooleanField(required=False)
    max_versions = forms.IntegerField(
        required=False, help_text="Further versions of a key are deleted."
    )
    retention_days = forms.IntegerField(
        required=False, help_text="Older noncurrent versions are deleted."
    )


class StorageForm(PartForm):
    title = "Storage"
    storage_policy = forms.CharField(help_text="For new objects, such as ec-6-3 or rep-3.")
    follows_default = forms.BooleanField(
        required=False, help_text="Entering another policy turns this off."
    )
    ack = forms.ChoiceField(label="Acknowledgement", choices=[(FAST, FAST), (STRICT, STRICT)])


class AclForm(PartForm):
    title = "ACL"
    canned = forms.ChoiceField(choices=[("", "Use the grants below"), *_CANNED], required=False)
    grants = JsonField(
        required=False,
        help_text='Example: [{"type": "tenant", "grantee": "sales", "permission": "READ"}]',
    )

    def body(self) -> dict[str, Any]:
        given = self.cleaned_data
        kind = "canned" if given["canned"] else "grants"
        return {"etag": given["etag"], kind: given[kind]}


class LifecycleForm(PartForm):
    title = "Lifecycle"
    rules = JsonField(
        required=False,
        help_text='Example: [{"prefix": "logs/", "expiration_days": 30}]. Empty for none.',
    )


class ReplicationForm(PartForm):
    title = "Replication"
    rules = JsonField(
        required=False,
        help_text='Example: [{"destination": "arn:objstore:s3:REMOTE::BUCKET"}]. Empty for none.',
    )
    role = forms.CharField(required=False, help_text="The ARN of the role that the rules run as.")

    def body(self) -> dict[str, Any]:
        given = super().body()
        return given if given.get("rules") else {"etag": given.get("etag")}


class EncryptionForm(PartForm):
    title = "Encryption"
    algorithm = forms.ChoiceField(
        choices=[("", "None"), *((name, name) for name in ALGORITHMS)], required=False
    )
    key_id = forms.CharField(label="KMS key", required=False, help_text="For aws:kms.")
    bucket_key = forms.BooleanField(required=False, widget=forms.HiddenInput)
    block_customer_keys = forms.BooleanField(label="Refuse SSE-C", required=False)

    def body(self) -> dict[str, Any]:
        given = {name: value for name, value in super().body().items() if value}
        return {"etag": given.get("etag")} if given.keys() <= {"etag", "bucket_key"} else given


class ObjectLockForm(PartForm):
    title = "Object lock"
    enabled = forms.BooleanField(required=False, help_text="Needs versioning; cannot be undone.")
    mode = forms.ChoiceField(
        label="Default retention", choices=[("", "None"), *((m, m) for m in MODES)], required=False
    )
    days = forms.IntegerField(required=False)
    years = forms.IntegerField(required=False)


class WebsiteForm(PartForm):
    title = "Website"
    index_document = forms.CharField(required=False, help_text="Empty all fields for no website.")
    error_document = forms.CharField(required=False)
    rules = JsonField(required=False, help_text=RULES_HELP)
    redirect_host = forms.CharField(required=False, help_text="Instead of the fields above.")
    redirect_protocol = forms.CharField(required=False, help_text="http or https.")


class LoggingForm(PartForm):
    title = "Logging"
    target_bucket = forms.CharField(required=False, help_text="Its policy must accept the log.")
    target_prefix = forms.CharField(required=False, strip=False)
    partition_by = forms.ChoiceField(
        choices=[("", "None"), *((name, name) for name in DATE_SOURCES)], required=False
    )


# By the name of their REST resource.
PARTS: dict[str, type[PartForm]] = {
    form.title.lower().replace(" ", "-"): form
    for form in (
        VersioningForm,
        StorageForm,
        AclForm,
        LifecycleForm,
        ReplicationForm,
        EncryptionForm,
        ObjectLockForm,
        WebsiteForm,
        LoggingForm,
    )
}
