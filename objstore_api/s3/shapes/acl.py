"""Access control lists as XML and as `x-amz-grant-*` headers."""

from collections.abc import Mapping

from buckets.configuration.acl import GROUPS, PERMISSIONS, Grant, check_permissions
from buckets.grantees import AclDescription, RequestedGrant
from objstore_api.s3.shapes import xml
from objstore_api.s3.shapes.buckets import Party
from objstore_api.s3.shapes.xml import Node, element
from objstore_core.base.errors import InvalidArgument, MalformedACLError, MalformedXML

GRANT_HEADERS = {f"x-amz-grant-{name.lower().replace('_', '-')}": name for name in PERMISSIONS}
_HEADER_KINDS = {"id": "id", "uri": "uri", "emailaddress": "email"}
_XML_KINDS = {
    "CanonicalUser": ("id", "ID"),
    "Group": ("uri", "URI"),
    "AmazonCustomerByEmail": ("email", "EmailAddress"),
}


def acl_result(acl: AclDescription) -> bytes:
    """Print AccessControlPolicy."""
    owner = Party(canonical_id=acl.owner, display_name=acl.display_names.get(acl.owner, ""))
    groups_first = sorted(acl.grants, key=lambda grant: grant.grantee not in GROUPS)
    grants = "".join(_printed_grant(grant, acl.display_names) for grant in groups_first)
    return xml.document(
        "AccessControlPolicy", f"{owner.shown()}<AccessControlList>{grants}</AccessControlList>"
    )


def _printed_grant(grant: Grant, names: Mapping[str, str]) -> str:
    kind, inside = "Group", element("URI", grant.grantee)
    if grant.grantee not in GROUPS:
        kind = "CanonicalUser"
        inside = element("ID", grant.grantee) + element("DisplayName", names.get(grant.grantee))
    return (
        '<Grant><Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"'
        f' xsi:type="{kind}">{inside}</Grantee>{element("Permission", grant.permission)}</Grant>'
    )


def parse_acl(body: bytes) -> tuple[str | None, list[RequestedGrant]]:
    """Read an AccessControlPolicy: its owner's id and its grants."""
    try:
        node = xml.parse(body, "AccessControlPolicy")
        node.only("Owner", "AccessControlList")
        owner, listed = node.child("Owner"), node.child("AccessControlList")
        if listed is None or owner is None:
            raise MalformedXML("<AccessControlPolicy> needs <Owner> and <AccessControlList>.")
        listed.only("Grant")
        grants = [_parsed_grant(one) for one in listed.children]
        check_permissions([grant.permission for grant in grants])
        return (owner.value("ID") or "").strip() or None, grants
    except MalformedXML as error:
        raise MalformedACLError(error.message) from error


def _parsed_grant(node: Node) -> RequestedGrant:
    node.only("Grantee", "Permission")
    grantee = node.child("Grantee")
    if grantee is None:
        raise MalformedXML("<Grant> needs a <Grantee>.")
    given = next((v for k, v in grantee.attributes.items() if k.rpartition(":")[2] == "type"), "")
    if given not in _XML_KINDS:
        raise MalformedXML(f"<Grantee> needs an xsi:type, one of {', '.join(_XML_KINDS)}.")
    kind, name = _XML_KINDS[given]
    return RequestedGrant(kind, grantee.required(name).strip(), node.required("Permission").strip())


def parse_grant_headers(headers: Mapping[str, str]) -> list[RequestedGrant]:
    """Read lists such as `id="1f0e", emailAddress=ops@example.com`."""
    grants = []
    for name, permission in GRANT_HEADERS.items():
        for item in filter(str.strip, headers.get(name, "").split(",")):
            given, _, value = item.partition("=")
            kind = _HEADER_KINDS.get(given.strip().lower())
            if kind is None:
                raise InvalidArgument(
                    "A grantee is id=, uri= or emailAddress=.",
                    argument_name=name,
                    argument_value=item,
                )
            grants.append(RequestedGrant(kind, value.strip().strip('"'), permission))
    return grants
