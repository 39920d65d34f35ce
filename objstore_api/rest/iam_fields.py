"""Serializer fields for what users, groups and roles have in common."""

from __future__ import annotations

import json
from typing import Any

from rest_framework import serializers

from objstore_api.rest.serializers import Shape, Text


class DocumentField(serializers.DictField):
    """A policy document: a JSON object here, text in the database."""

    def to_representation(self, value: Any) -> Any:
        return json.loads(value)


def tags_field() -> serializers.DictField:
    return serializers.DictField(child=Text(allow_blank=True), required=False)


class PolicyHolderFields(Shape):
    path = serializers.CharField(required=False, help_text="Part of the ARN. Default: `/`.")
    inline_policies = serializers.DictField(
        child=DocumentField(), required=False, help_text="All inline policies, by name."
    )
    attached_policies = serializers.ListField(
        child=serializers.CharField(), required=False, help_text="The ARNs of all managed policies."
    )
