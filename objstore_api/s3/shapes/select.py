"""The request document of SelectObjectContent."""

from __future__ import annotations

import re
from typing import Any

from objects.select.request import (
    CsvInput,
    CsvOutput,
    Input,
    JsonInput,
    JsonOutput,
    Output,
    ParquetInput,
    ScanRange,
    SelectRequest,
)
from objstore_api.s3.shapes import xml
from objstore_core.base import errors

_DIALECT = ("FieldDelimiter", "RecordDelimiter", "QuoteCharacter", "QuoteEscapeCharacter")
_WORDS = ("FileHeaderInfo", "QuoteFields", "Type")
# An empty element turns these off. For the others it means the default.
_MAY_BE_EMPTY = ("Comments", "QuoteCharacter")
_DELIMITER = re.compile(rb"(?:Record|Field)Delimiter>[^<]{1,16}</")


def parse_request(body: bytes) -> SelectRequest:
    # SDKs send a carriage return unescaped, which an XML parser would turn into a line feed.
    body = _DELIMITER.sub(lambda match: match[0].replace(b"\r", b"&#13;"), body)
    root = xml.parse(body, "SelectObjectContentRequest", "SelectRequest")
    root.only(
        "Expression", "ExpressionType", "InputSerialization", "OutputSerialization",
        "RequestProgress", "ScanRange",
    )  # fmt: skip
    if _required(root, "ExpressionType").text.strip().upper() != "SQL":
        raise errors.InvalidExpressionType()
    source, progress = _required(root, "InputSerialization"), root.child("RequestProgress")
    return SelectRequest(
        expression=_required(root, "Expression").text,
        input=_input(source),
        output=_output(_required(root, "OutputSerialization")),
        compression=(source.value("CompressionType") or "NONE").strip().upper(),
        scan_range=_scan_range(root.child("ScanRange")),
        progress=progress is not None and _flag(progress, "Enabled"),
    )


def _required(parent: xml.Node, name: str) -> xml.Node:
    node = parent.child(name)
    if node is None:
        raise errors.MissingRequiredParameter(f"The request needs an <{name}> element.")
    return node


def _format(parent: xml.Node, *names: str) -> xml.Node:
    given = [node for node in parent.children if node.name in names]
    message = f"<{parent.name}> needs exactly one of {', '.join(names)}."
    if not given:
        raise errors.MissingRequiredParameter(message)
    if len(given) > 1:
        raise errors.ObjectSerializationConflict(message)
    return given[0]


def _input(parent: xml.Node) -> Input:
    parent.only("CSV", "JSON", "Parquet", "CompressionType")
    node = _format(parent, "CSV", "JSON", "Parquet")
    if node.name == "CSV":
        return CsvInput(
            **_options(node, *_DIALECT, "FileHeaderInfo", "Comments", "AllowQuotedRecordDelimiter")
        )
    return JsonInput(**_options(node, "Type")) if node.name == "JSON" else ParquetInput()


def _output(parent: xml.Node) -> Output:
    parent.only("CSV", "JSON")
    node = _format(parent, "CSV", "JSON")
    if node.name == "CSV":
        return CsvOutput(**_options(node, *_DIALECT, "QuoteFields"))
    return JsonOutput(**_options(node, "RecordDelimiter"))


def _options(node: xml.Node, *names: str) -> dict[str, Any]:
    """The elements that were sent, under their names in snake case."""
    node.only(*names)
    options: dict[str, Any] = {}
    for name in names:
        value, option = node.value(name), re.sub("(?<!^)(?=[A-Z])", "_", name).lower()
        if name == "AllowQuotedRecordDelimiter":
            options[option] = _flag(node, name)
        elif value or (value == "" and name in _MAY_BE_EMPTY):
            options[option] = value.strip().upper() if name in _WORDS else value
    return options


def _flag(node: xml.Node, name: str) -> bool:
    word = (node.value(name) or "false").strip().lower()
    if word not in ("true", "false"):
        raise errors.InvalidRequestParameter(f"<{name}> must be true or false.")
    return word == "true"


def _scan_range(node: xml.Node | None) -> ScanRange | None:
    if node is None:
        return None
    node.only("Start", "End")
    return ScanRange(start=_offset(node.value("Start")), end=_offset(node.value("End")))


def _offset(text: str | None) -> int | None:
    if text is not None and not re.fullmatch(r"\s*[0-9]{1,19}\s*", text, re.ASCII):
        raise errors.InvalidScanRange()
    return None if text is None else int(text)
