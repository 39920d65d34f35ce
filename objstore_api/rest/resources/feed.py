"""The consumers of the change feed."""

from __future__ import annotations

from dataclasses import asdict

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objstore_api.rest.pagination import (
    page_of,
)
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape
from objstore_api.rest.views import ApiView
from objstore_core.jobs import feed_status
from storage_nodes.journal import feed


class FeedCursorSerializer(Shape):
    name = serializers.CharField()
    state = serializers.CharField()
    lag_s = serializers.FloatField()
    reason = serializers.CharField()


@route("feed-cursors")
class FeedCursorListView(ApiView):
    @extend_schema(
        summary="List the consumers of the change feed", responses=page_of(FeedCursorSerializer)
    )
    def get(self, request: Request) -> Response:
        """All consumers, with their state and lag."""
        consumers = [asdict(consumer) for consumer in feed_status.consumers()]
        return Response({"results": consumers, "next_cursor": None})


@route("feed-cursors/<str:name>")
class FeedCursorView(ApiView):
    @extend_schema(responses={204: None})
    def delete(self, request: Request, name: str) -> Response:
        """Delete the cursor of a consumer that is no longer used."""
        feed.remove(name, self.identity.actor)
        return Response(status=204)


@route("feed-cursors/<str:name>/resync")
class FeedResyncView(ApiView):
    @extend_schema(request=None, responses={204: None})
    def post(self, request: Request, name: str) -> Response:
        """Make a consumer start over from the store's current state."""
        feed.request_resync(name, self.identity.actor)
        return Response(status=204)
