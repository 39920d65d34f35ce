"""The store's problems, and the addresses that are told about them."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objstore_api.rest.integrations import ConnectionResultSerializer, TrialSerializer
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, Text
from objstore_api.rest.views import ApiView
from objstore_core.base.errors import InvalidArgument
from objstore_features.health import acknowledgements, saved_addresses


class NotificationAddressSerializer(Shape):
    name = serializers.CharField(max_length=64)
    url = serializers.CharField(write_only=True, help_text="An Apprise URL, or that of a webhook.")
    heartbeat = serializers.BooleanField(default=False, help_text="Request it every minute.")
    service = serializers.CharField(read_only=True)
    origin = serializers.CharField(read_only=True, help_text="saved or settings")


class NotificationAddressesSerializer(Shape):
    results = NotificationAddressSerializer(many=True)


class NotificationTrialSerializer(TrialSerializer):
    url = serializers.CharField(default="", write_only=True)
    heartbeat = serializers.BooleanField(default=False)


class StoreProblemSerializer(Shape):
    code = serializers.CharField()
    subject = Text(allow_blank=True)
    level = serializers.CharField(help_text="warning, degraded or unavailable")
    problem = Text()
    fix = Text()
    command = Text()


class StoreProblemsSerializer(Shape):
    problems = StoreProblemSerializer(many=True)
    acknowledged = StoreProblemSerializer(many=True)


@route("cluster/problems")
class StoreProblemsView(ApiView):
    @extend_schema(summary="List the store's problems", responses=StoreProblemsSerializer)
    def get(self, request: Request) -> Response:
        """What `objstore status` finds in the database, without its probes of processes."""
        found = zip(("problems", "acknowledged"), acknowledgements.recorded(), strict=True)
        return Response({name: [one.to_dict() for one in some] for name, some in found})


@route("cluster/problems/<str:code>/acknowledgement")
class AcknowledgementView(ApiView):
    @extend_schema(summary="Acknowledge a standing choice", request=None, responses={204: None})
    def put(self, request: Request, code: str) -> Response:
        """The present warnings with this code no longer count as problems."""
        found = acknowledgements.recorded()
        present = [*found.open, *found.acknowledged]
        acknowledgements.acknowledge(code, present, actor=self.identity.actor)
        return Response(status=204)

    @extend_schema(summary="Withdraw an acknowledgement", responses={204: None})
    def delete(self, request: Request, code: str) -> Response:
        """The warnings with this code count again."""
        acknowledgements.withdraw(code, actor=self.identity.actor)
        return Response(status=204)


@route("notification-addresses")
class NotificationAddressListView(ApiView):
    @extend_schema(responses=NotificationAddressesSerializer)
    def get(self, request: Request) -> Response:
        """List the addresses, without their URLs."""
        return Response({"results": saved_addresses.describe()})

    @extend_schema(
        request=NotificationAddressSerializer, responses={201: NotificationAddressSerializer}
    )
    def post(self, request: Request) -> Response:
        """Save an address for all hosts."""
        given = self.body(NotificationAddressSerializer)
        return Response(saved_addresses.add(**given, actor=self.identity.actor), status=201)


@route("notification-addresses/<str:name>")
class NotificationAddressView(ApiView):
    @extend_schema(responses={204: None})
    def delete(self, request: Request, name: str) -> Response:
        """Remove a saved address."""
        saved_addresses.remove(name, actor=self.identity.actor)
        return Response(status=204)


@route("connection-tests/notification-addresses")
class NotificationTrialView(ApiView):
    @extend_schema(
        summary="Test an address",
        request=NotificationTrialSerializer,
        responses=ConnectionResultSerializer,
    )
    def post(self, request: Request) -> Response:
        """Send a test message or a heartbeat from the console's host. Nothing is saved."""
        given = self.body(NotificationTrialSerializer)
        if given["existing"] and not given["url"]:
            chosen = saved_addresses.named(given["existing"])
        else:
            chosen = [saved_addresses.candidate(given["url"], heartbeat=given["heartbeat"])]
        [error] = saved_addresses.send_test(chosen).values()
        if error:
            raise InvalidArgument(error)
        return Response({"detail": "The test was delivered."})
