"""Tag sets: the XML documents."""

from collections.abc import Iterator, Mapping

from buckets.configuration.tags import BucketTags, tag_dict
from objects.values.validation import object_tags
from objstore_api.s3.shapes import xml
from objstore_api.s3.shapes.xml import element
from objstore_core.base.errors import MalformedXML


def parse_object_tags(body: bytes) -> dict[str, str]:
    """Read a Tagging document for an object."""
    return object_tags(_tags(_tag_set(body)))


def parse_bucket_tags(body: bytes) -> dict[str, str]:
    """Read a Tagging document for a bucket."""
    return bucket_tags(_tag_set(body))


def bucket_tags(tag_set: xml.Node) -> dict[str, str]:
    """Read the tags of a bucket from whatever element holds them."""
    return BucketTags(tag_dict(_tags(tag_set))).tags


def tagging_result(tags: Mapping[str, str]) -> bytes:
    """Print a Tagging document, keys in order."""
    return xml.document("Tagging", f"<TagSet>{_rows(tags)}</TagSet>")


def parse_tag_resource(body: bytes) -> dict[str, str]:
    """Read the tags that S3 Control is to add."""
    node = xml.parse(body, "TagResourceRequest")
    node.only("Tags")
    tags = node.child("Tags")
    if tags is None:
        raise MalformedXML("<TagResourceRequest> needs a <Tags> element.")
    return bucket_tags(tags)


def tags_for_resource_result(tags: Mapping[str, str]) -> bytes:
    """Print S3 Control's ListTagsForResourceResult."""
    return xml.document("ListTagsForResourceResult", f"<Tags>{_rows(tags)}</Tags>")


def _rows(tags: Mapping[str, str]) -> str:
    return "".join(
        f"<Tag>{element('Key', key)}{element('Value', value)}</Tag>"
        for key, value in sorted(tags.items())
    )


def _tag_set(body: bytes) -> xml.Node:
    node = xml.parse(body, "Tagging")
    node.only("TagSet")
    tag_set = node.child("TagSet")
    if tag_set is None:
        raise MalformedXML("<Tagging> needs a <TagSet> element.")
    return tag_set


def _tags(tag_set: xml.Node) -> Iterator[tuple[str, str]]:
    tag_set.only("Tag")
    for tag in tag_set.children:
        tag.only("Key", "Value")
        yield tag.required("Key"), tag.required("Value")
