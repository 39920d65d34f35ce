"""Listing, creating and deleting buckets."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.urls import reverse

from buckets.configuration.bucket import BucketConfiguration
from buckets.models import Bucket, NamespaceEntry
from objects import blocking
from objects.services.reports import usage
from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.dashboard.pages.buckets.fields import (
    choices,
    flag,
)
from objstore_api.dashboard.router import page
from objstore_api.dashboard.views import PageView, errors_into
from objstore_api.rest.configuration import Json
from objstore_core.base import namespace
from objstore_core.base.config import config
from objstore_core.base.errors import (
    AccessDenied,
    InvalidArgument,
)
from objstore_core.base.names import is_bucket_name
from objstore_core.tenants.models import Role
from objstore_features.namespace import membership, remote_objects
from objstore_features.namespace.membership import Membership

NAME_RULE = (
    "Use 3 to 63 lower-case letters, digits, dots and hyphens, with a letter or digit at each end."
)


class BucketForm(forms.Form):
    name = forms.CharField(help_text=NAME_RULE, widget=forms.TextInput({"autofocus": True}))
    versioning = flag("Keep versions", help_text="Lets you undo deletes and overwrites.")
    object_lock = flag("Object lock", help_text="Lets you lock versions. It cannot be turned off.")

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        if namespace.shared is not None and len(namespace.shared.regions) > 1:
            regions = choices(sorted(namespace.shared.regions))
            self.fields["region"] = forms.ChoiceField(choices=regions, initial=config().s3.region)

    def clean_name(self) -> str:
        name: str = self.cleaned_data["name"]
        if not is_bucket_name(name):
            raise forms.ValidationError("This is not a valid bucket name.")
        return name


@page("buckets/", "buckets")
class BucketListView(PageView):
    role = Role.TENANT_USER
    section = "buckets"

    def get(self, request: HttpRequest) -> HttpResponse:
        prefix = request.GET.get("q", "").strip().lower()
        try:
            listed = self.api.get("buckets", prefix=prefix, cursor=self.cursor, limit=50)
        except AccessDenied:
            if is_bucket_name(prefix):
                return self.redirect(reverse("ui:bucket_objects", args=[prefix]))
            return self.render("dashboard/buckets/index.html", {"denied": True})
        # Listing buckets does not entitle a user to their sizes and settings.
        detailed = Role.TENANT_ADMIN in self.identity.roles
        if detailed:
            self._add_details({UUID(row["id"]): row for row in listed["results"]})
        if (here := membership.current) is not None:
            self._add_homes(here, {UUID(row["id"]): row for row in listed["results"]}, detailed)
        context = {**listed, "detailed": detailed, "has_cells": here is not None}
        return self.render("dashboard/buckets/index.html", context)

    def _add_homes(self, here: Membership, rows: dict[UUID, Json], detailed: bool) -> None:
        """Of a bucket in another cell, only its usage is fetched."""
        homes = dict(NamespaceEntry.objects.filter(id__in=rows).values_list("id", "cell"))
        elsewhere = {bucket_id: cell for bucket_id, cell in homes.items() if cell != here.cell}
        totals = blocking.call(remote_objects.totals, elsewhere) if detailed else {}
        for bucket_id, cell in homes.items():
            rows[bucket_id]["cell"] = cell
        for bucket_id in elsewhere:
            rows[bucket_id].update(stored=None, usage=totals.get(bucket_id))

    def _add_details(self, rows: dict[UUID, Json]) -> None:
        totals = usage.of_buckets(rows)
        for bucket in Bucket.objects.filter(id__in=rows).prefetch_related("documents"):
            stored = {document.kind: document.body for document in bucket.documents.all()}
            parsed = BucketConfiguration(
                bucket.name, self.tenant.canonical_id, stored, bucket.legacy_acls
            )
            rows[bucket.id].update(
                stored=bucket, usage=totals[bucket.id], is_public=parsed.is_public
            )


@page("new-bucket/", "new_bucket")
class NewBucketView(PageView):
    role = Role.TENANT_USER
    section = "buckets"

    def get(self, request: HttpRequest) -> HttpResponse:
        return self.render("dashboard/buckets/new.html", {"form": BucketForm()})

    def post(self, request: HttpRequest) -> HttpResponse:
        form = BucketForm(request.POST)
        if form.is_valid():
            with errors_into(form):
                return self._create(**form.cleaned_data)
        return self.render("dashboard/buckets/new.html", {"form": form})

    def _create(self, name: str, versioning: bool, object_lock: bool, **place: str) -> HttpResponse:
        if (
            self.api.send(
                "PUT", f"buckets/{name}", {"object_lock": object_lock, **place}
            ).status_code
            != 201
        ):
            raise InvalidArgument(f"You already have a bucket named {name}.")
        if versioning and not object_lock:
            try:
                self.api.put(f"buckets/{name}/versioning", {"enabled": True})
            except AccessDenied:
                messages.warning(self.request, "Versioning is off: you may not enable it.")
        if self.request.GET.get("then") == "key":
            query = f"bucket={name}&name={name}&access=read-write"
            return self.done(f"Created {name}.", f"{reverse('ui:app_key')}?{query}")
        return self.done(f"Created {name}.", reverse("ui:bucket_objects", args=[name]))


@page("buckets/<str:bucket>/remove/", "bucket_remove")
class RemoveBucketView(BucketPage):
    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        self.api.delete(self.resource)
        return self.done(f"Deleted the bucket {bucket}.", reverse("ui:buckets"))
