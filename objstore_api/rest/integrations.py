"""Serializers that event targets, remotes, tiers, CDNs and backups share."""

from __future__ import annotations

from collections.abc import Iterable

from rest_framework import serializers
from rest_framework.response import Response

from objstore_api.rest.serializers import Shape, Text
from objstore_core.django_helpers.dependents import Dependent

MAX_DEPENDENTS = 100


class TrialSerializer(Shape):
    existing = serializers.CharField(
        default=None, allow_null=True, help_text="A saved one, whose settings fill in the rest."
    )


class ConnectionResultSerializer(Shape):
    detail = Text(help_text="What worked. A failed test is an error with status 400.")


class StorageOptionsSerializer(Shape):
    public_options = serializers.DictField(help_text="The backend's options that hold no secret.")
    hidden_options = serializers.ListField(child=Text(), help_text="The names of the others.")


class OptionChangesSerializer(Shape):
    option_changes = serializers.DictField(
        required=False,
        help_text="Options of the backend to set, or with null to remove; the others are kept."
        " A change of server must give the hidden options again.",
    )


class DependentSerializer(Shape):
    effect = Text()
    bucket = Text(allow_null=True)
    blocks = serializers.BooleanField(help_text="It prevents the removal, even a forced one.")


class DependentsSerializer(Shape):
    dependents = DependentSerializer(many=True, help_text=f"The first {MAX_DEPENDENTS}.")
    total = serializers.IntegerField()


def dependents_response(dependents: Iterable[Dependent]) -> Response:
    """Those that block the removal come first."""
    found = sorted(dependents, key=lambda one: not one.blocks)
    listed = {"dependents": found[:MAX_DEPENDENTS], "total": len(found)}
    return Response(DependentsSerializer(listed).data)
