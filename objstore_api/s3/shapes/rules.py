"""XML that lifecycle rules and replication rules share."""

from collections.abc import Mapping
from typing import Any

from buckets.configuration.tags import tag_dict
from objstore_api.s3.shapes.xml import Node, element
from objstore_core.base.errors import MalformedXML

SIZE_FILTERS = {
    "size_greater_than": "ObjectSizeGreaterThan",
    "size_less_than": "ObjectSizeLessThan",
}


def parse_filter(rule: Node, *, with_sizes: bool) -> dict[str, Any]:
    """The filter's fields, as keywords for the rule's class."""
    if rule.child("Prefix") is not None:
        if rule.child("Filter") is not None:
            raise MalformedXML("A <Rule> has either a <Prefix> or a <Filter>.")
        return {"prefix": rule.value("Prefix"), "has_filter_element": False}
    sizes = SIZE_FILTERS if with_sizes else {}
    names = ("Prefix", "Tag", *sizes.values())
    outer = section(rule, "Filter", "And", *names)
    parts = Node("Filter", {})
    parts.children = outer.children + section(outer, "And", *names).children
    return {
        "prefix": parts.value("Prefix"),
        "tags": tag_dict(
            (tag.required("Key"), tag.value("Value") or "") for tag in parts.all("Tag")
        ),
        **{field: number(parts, name) for field, name in sizes.items()},
    }


def print_filter(
    prefix: str | None, tags: Mapping[str, str], *others: str, in_and: bool = False
) -> str:
    printed_tags = (group("Tag", element("Key", k), element("Value", v)) for k, v in tags.items())
    parts = [element("Prefix", prefix), *printed_tags, *others]
    inside = group("And", *parts) if in_and or sum(map(bool, parts)) > 1 else "".join(parts)
    return f"<Filter>{inside}</Filter>"


def section(parent: Node, name: str, *children: str) -> Node:
    """The child element, or an empty one."""
    node = parent.child(name) or Node(name, {})
    node.only(*children)
    if node.text.strip():
        # <Filter>logs/</Filter> must not be read as a filter that matches everything.
        raise MalformedXML(f"<{name}> holds elements, not text.")
    return node


def number(node: Node, name: str) -> int | None:
    text = node.value(name)
    try:
        return None if text is None else int(text)
    except ValueError:
        raise MalformedXML(f"<{name}> must be a whole number.") from None


def group(name: str, *children: str) -> str:
    return f"<{name}>{''.join(children)}</{name}>" if any(children) else ""
