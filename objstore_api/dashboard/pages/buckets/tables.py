"""CSV and Parquet objects as tables, read and queried with S3 Select."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

import msgspec
from django import forms
from django.http import HttpRequest, HttpResponse

from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.dashboard.pages.buckets.fields import choices, flag
from objstore_api.dashboard.pages.buckets.previews import preview_slot
from objstore_api.dashboard.router import page
from objstore_api.dashboard.views import errors_into
from objstore_api.rest.configuration import Json
from objstore_core.base import clock
from objstore_core.base.errors import InvalidRequest
from objstore_core.base.io import bridge

MAX_ROWS = 200
MAX_COLUMNS = 100
MAX_CELL_CHARS = 200
MAX_QUERY_S = 20
_DELIMITERS = {"Comma": ",", "Semicolon": ";", "Tab": "\t", "Pipe": "|"}
_COMPRESSIONS = {"gz": "GZIP", "bz2": "BZIP2"}
_CSV_NAME = re.compile(r"\.(csv|tsv)(?:\.(gz|bz2))?\Z")
_CSV_TYPES = ("text/csv", "text/tab-separated-values")


class QueryForm(forms.Form):
    expression = forms.CharField(
        label="Select query",
        initial="SELECT * FROM S3Object s LIMIT 100",
        widget=forms.Textarea({"rows": 2, "class": "font-monospace", "spellcheck": "false"}),
    )
    format = forms.ChoiceField(choices=choices(["csv", "parquet"]), widget=forms.HiddenInput)
    compression = forms.CharField(required=False, widget=forms.HiddenInput)
    delimiter = forms.ChoiceField(choices=choices(_DELIMITERS), required=False)
    header = flag("Header row", initial=True)


def query_form(key: str, kind: str, start: bytes) -> QueryForm | None:
    """The form for an object that begins with `start`, or None if it is not a table."""
    if start.startswith(b"PAR1") and (b"\0" in start or "parquet" in key.lower() + kind):
        return QueryForm(initial={"format": "parquet"})
    name = _CSV_NAME.search(key.lower())
    if not start or not (name or kind in _CSV_TYPES):
        return None
    compression = "GZIP" if start.startswith(b"\x1f\x8b") else name and _COMPRESSIONS.get(name[2])
    if name and name[1] == "tsv":
        delimiter = "Tab"
    else:
        line = b"" if compression else re.sub(rb'"[^"]*"', b"", start).partition(b"\n")[0]
        delimiter = max(_DELIMITERS, key=lambda one: line.count(_DELIMITERS[one].encode()))
    return QueryForm(initial={"format": "csv", "compression": compression, "delimiter": delimiter})


@dataclass
class Table:
    """The start of a query's result. Records need not all have the same columns."""

    columns: dict[str, str] = field(default_factory=dict)
    rows: list[dict[str, str]] = field(default_factory=list)
    has_more_rows: bool = False
    has_more_columns: bool = False

    def fill(self, records: Iterable[str]) -> None:
        """Add JSON records until the table is full."""
        for line in records:
            if len(self.rows) == MAX_ROWS:
                self.has_more_rows = True
                return
            record = msgspec.json.decode(line, type=dict[str, msgspec.Raw])
            for name in record:
                if name in self.columns or len(self.columns) < MAX_COLUMNS:
                    self.columns[name] = _shortened(name)
                else:
                    self.has_more_columns = True
            self.rows.append({name: _cell(record[name]) for name in self.columns if name in record})

    def headings(self) -> list[str]:
        """The names of the columns, as they are shown."""
        return list(self.columns.values())

    def cells(self) -> list[list[str]]:
        """The rows, each with a value for every column."""
        return [[row.get(name, "") for name in self.columns] for row in self.rows]


def _cell(value: msgspec.Raw) -> str:
    """Anything but a string is shown as its JSON, so that numbers keep every digit."""
    text = bytes(value).decode()
    return _shortened(msgspec.json.decode(text) if text.startswith('"') else text)


def _shortened(text: str) -> str:
    return text if len(text) <= MAX_CELL_CHARS else text[:MAX_CELL_CHARS] + "…"


@page("buckets/<str:bucket>/object/query/", "bucket_query")
class QueryView(BucketPage):
    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        """The result as a fragment. An error is shown above the rows that came before it."""
        form, table = QueryForm(request.POST), Table()
        if form.is_valid():
            with errors_into(form), preview_slot(wait_s=2):
                body, query = self._request(form.cleaned_data), {"versionId": self.version}
                response = self.api.send("POST", f"{self.resource}/select", body, query=query)
                try:
                    table.fill(_records(response))
                finally:
                    bridge.run(response.reading.close())
        return self.render("dashboard/buckets/query_result.html", {"form": form, "table": table})

    def _request(self, given: Json) -> Json:
        csv = {
            "file_header_info": "USE" if given["header"] else "NONE",
            "field_delimiter": _DELIMITERS.get(given["delimiter"], ","),
            "allow_quoted_record_delimiter": True,
            "comments": "",
        }
        return {
            "key": self.key,
            "expression": given["expression"],
            "input": {"csv": csv} if given["format"] == "csv" else {"parquet": {}},
            "compression": given["compression"] or "NONE",
        }


def _records(response: Iterable[bytes]) -> Iterator[str]:
    """A query sends an event at least every second, so the deadline is checked that often."""
    deadline, rest = clock.monotonic() + MAX_QUERY_S, ""
    for piece in response:
        for event in map(msgspec.json.decode, piece.splitlines()):
            if "error" in event:
                raise InvalidRequest(event["error"]["detail"])
            if "stats" in event:
                return
            *lines, rest = (rest + event.get("records", "")).split("\n")
            yield from lines
        if clock.monotonic() > deadline:
            raise InvalidRequest(
                f"The query was stopped after {MAX_QUERY_S} seconds. "
                "Run longer ones with an S3 client."
            )
