"""S3 Select: SQL over one object, answered as a stream of JSON events."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import asdict
from typing import Any

import orjson
from django.http.response import HttpResponseBase
from drf_spectacular.utils import OpenApiParameter, extend_schema
from rest_framework import serializers
from rest_framework.request import Request

from objects.select import request as options
from objects.select.events import Event, KeepAlive, Records, Stats
from objects.select.running import EncodedEvents
from objects.services.versions import select
from objects.store import Store
from objects.values import encryption_headers as sse
from objstore_api.rest import transfers
from objstore_api.rest.resources.objects import VersionedView, VersionQuery
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, Text
from objstore_core.base.errors import StoreError

MEDIA_TYPE = "application/x-ndjson"
_INPUTS = {"csv": options.CsvInput, "json": options.JsonInput, "parquet": options.ParquetInput}
_OUTPUTS = {"csv": options.CsvOutput, "json": options.JsonOutput}


class _Word(serializers.ChoiceField):
    """One of S3's words, in any case."""

    def to_internal_value(self, data: Any) -> Any:
        return super().to_internal_value(data.upper() if isinstance(data, str) else data)


class _CsvDialect(Shape):
    field_delimiter = Text(required=False)
    record_delimiter = Text(required=False)
    quote_character = Text(required=False, allow_blank=True)
    quote_escape_character = Text(required=False)


class SelectCsvInputSerializer(_CsvDialect):
    file_header_info = _Word(options.HEADER_MODES, required=False)
    comments = Text(required=False, allow_blank=True)
    allow_quoted_record_delimiter = serializers.BooleanField(required=False)


class SelectJsonInputSerializer(Shape):
    type = _Word(options.JSON_TYPES, required=False)


class SelectCsvOutputSerializer(_CsvDialect):
    quote_fields = _Word(options.QUOTE_MODES, required=False)


class SelectJsonOutputSerializer(Shape):
    record_delimiter = Text(required=False)


class _OneFormat(Shape):
    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        if len(attrs) != 1:
            raise serializers.ValidationError(f"Give exactly one of {', '.join(self.fields)}.")
        return attrs


class SelectInputSerializer(_OneFormat):
    csv = SelectCsvInputSerializer(required=False)
    json = SelectJsonInputSerializer(required=False)
    parquet = serializers.DictField(required=False, help_text="An empty object.")

    def validate_parquet(self, value: dict[str, Any]) -> dict[str, Any]:
        if value:
            raise serializers.ValidationError("Parquet has no options.")
        return value


class SelectOutputSerializer(_OneFormat):
    csv = SelectCsvOutputSerializer(required=False)
    json = SelectJsonOutputSerializer(required=False)


class ScanRangeSerializer(Shape):
    start = serializers.IntegerField(required=False, min_value=0)
    end = serializers.IntegerField(required=False, min_value=0)


class SelectSerializer(Shape):
    key = Text()
    expression = Text()
    input = SelectInputSerializer()
    output = SelectOutputSerializer(required=False, help_text="JSON by default.")
    compression = _Word(options.COMPRESSIONS, default="NONE")
    scan_range = ScanRangeSerializer(required=False)
    progress = serializers.BooleanField(default=False)


@route("buckets/<str:bucket>/select")
class SelectView(VersionedView):
    reading_methods = (*VersionedView.reading_methods, "POST")

    @extend_schema(
        parameters=[
            VersionQuery,
            *(OpenApiParameter(name, location="header") for name in sse.CUSTOMER),
        ],
        request=SelectSerializer,
        responses={(200, MEDIA_TYPE): bytes},
    )
    def post(self, request: Request, bucket: str) -> HttpResponseBase:
        """Run SQL over a CSV, JSON or Parquet object.

        Each line of the response has one of `records`, `progress`, `keep_alive`, `stats` and
        `error`. The result is complete only if the last line has `stats`.
        """
        body = self.body(SelectSerializer)
        self.logged.key = key = body["key"]
        asked = options.SelectRequest(
            expression=body["expression"],
            input=_chosen(body["input"], _INPUTS),
            output=_chosen(body.get("output", {"json": {}}), _OUTPUTS),
            compression=body["compression"],
            scan_range=options.ScanRange(**body["scan_range"]) if "scan_range" in body else None,
            progress=body["progress"],
        )
        customer_key = sse.customer_key(self.client(transfers.headers_of(request)))
        who, version_id = self.requester, self.version_id

        async def begin(store: Store) -> transfers.Download:
            query = await select.start(store, who, bucket, key, version_id, customer_key, asked)
            return transfers.Download(
                EncodedEvents(query, _event_line, _error_line),
                content_type=MEDIA_TYPE,
                headers={"Cache-Control": "no-store"},
            )

        return transfers.defer(request, begin, self.logged)


def _chosen(given: dict[str, Any], formats: Mapping[str, Callable[..., Any]]) -> Any:
    ((name, values),) = given.items()
    return formats[name](**values)


def _event_line(event: Event) -> bytes:
    if isinstance(event, Records):
        return _line("records", event.data.decode())
    if isinstance(event, KeepAlive):
        return _line("keep_alive", True)
    return _line("stats" if isinstance(event, Stats) else "progress", asdict(event))


def _error_line(error: StoreError) -> bytes:
    seen = error.public
    detail = error.message if seen is type(error) else seen.says
    return _line("error", {"code": seen.code, "detail": detail})


def _line(name: str, value: object) -> bytes:
    return orjson.dumps({name: value}, option=orjson.OPT_APPEND_NEWLINE)
