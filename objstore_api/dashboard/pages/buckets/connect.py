"""Snippets that connect common clients to a bucket."""

from __future__ import annotations

from django.http import HttpRequest, HttpResponse

from objects.services.client_settings import ClientSettings
from objects.services.presign import endpoint_for
from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.dashboard.router import page
from objstore_core.base.names import check_bucket_name


@page("buckets/<str:bucket>/connect/", "bucket_connect")
class ConnectView(BucketPage):
    tab = "connect"

    def get(self, request: HttpRequest, bucket: str) -> HttpResponse:
        check_bucket_name(bucket)
        client = ClientSettings(endpoint=endpoint_for(request.get_host()), bucket=bucket)
        return self.show("connect", client=client, snippets=client.snippets())
