"""The list of documents, with a form that posts straight to objstore."""

from typing import Any
from uuid import uuid4

from django.conf import settings
from django.core.files.storage import storages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import render

from .models import Document


def index(request: HttpRequest) -> HttpResponse:
    storage: Any = storages["default"]
    redirect = {"success_action_redirect": request.build_absolute_uri("/")}
    upload = storage.bucket.meta.client.generate_presigned_post(
        storage.bucket_name,
        f"{settings.UPLOAD_PREFIX}{uuid4().hex}/${{filename}}",
        Fields=dict(redirect),
        Conditions=[redirect, ["content-length-range", 0, settings.MAX_UPLOAD_BYTES]],
    )
    return render(
        request,
        "index.html",
        {
            "upload": upload,
            "is_uploaded": "etag" in request.GET,
            "documents": Document.objects.order_by("-id")[:100],
        },
    )
