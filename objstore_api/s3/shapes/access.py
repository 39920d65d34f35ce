"""The XML of the public access block and of CORS rules."""

from buckets.configuration.access import PublicAccessBlock
from buckets.configuration.cors import CorsConfiguration, CorsRule
from objstore_api.s3.shapes import xml
from objstore_api.s3.shapes.xml import element
from objstore_core.base.errors import MalformedXML

_FLAGS = {
    "BlockPublicAcls": "block_public_acls",
    "IgnorePublicAcls": "ignore_public_acls",
    "BlockPublicPolicy": "block_public_policy",
    "RestrictPublicBuckets": "restrict_public_buckets",
}
_LISTS = {
    "AllowedOrigin": "allowed_origins",
    "AllowedMethod": "allowed_methods",
    "AllowedHeader": "allowed_headers",
    "ExposeHeader": "expose_headers",
}


def parse_public_access(body: bytes) -> PublicAccessBlock:
    node = xml.parse(body, "PublicAccessBlockConfiguration")
    node.only(*_FLAGS)
    flags = {}
    for name, field in _FLAGS.items():
        value = (node.value(name) or "false").strip().lower()
        if value not in ("true", "false"):
            raise MalformedXML(f"<{name}> must be true or false.")
        flags[field] = value == "true"
    return PublicAccessBlock(**flags)


def public_access_result(block: PublicAccessBlock) -> bytes:
    flags = (element(name, getattr(block, field)) for name, field in _FLAGS.items())
    return xml.document("PublicAccessBlockConfiguration", flags)


def parse_cors(body: bytes) -> CorsConfiguration:
    node = xml.parse(body, "CORSConfiguration")
    node.only("CORSRule")
    if not node.children:
        raise MalformedXML("<CORSConfiguration> needs a <CORSRule> element.")
    return CorsConfiguration([_parsed_rule(rule) for rule in node.children])


def _parsed_rule(node: xml.Node) -> CorsRule:
    node.only("ID", "MaxAgeSeconds", *_LISTS)
    if not (node.all("AllowedOrigin") and node.all("AllowedMethod")):
        raise MalformedXML("<CORSRule> needs <AllowedOrigin> and <AllowedMethod>.")
    age = node.value("MaxAgeSeconds")
    try:
        max_age_s = None if age is None else int(age)
    except ValueError:
        raise MalformedXML("<MaxAgeSeconds> must be a whole number.") from None
    lists = {field: [one.text.strip() for one in node.all(name)] for name, field in _LISTS.items()}
    return CorsRule(id=node.value("ID"), max_age_seconds=max_age_s, **lists)


def cors_result(cors: CorsConfiguration) -> bytes:
    return xml.document("CORSConfiguration", map(_printed_rule, cors.rules))


def _printed_rule(rule: CorsRule) -> str:
    lists = "".join(
        element(name, value) for name, field in _LISTS.items() for value in getattr(rule, field)
    )
    age = element("MaxAgeSeconds", rule.max_age_seconds)
    return f"<CORSRule>{element('ID', rule.id)}{lists}{age}</CORSRule>"
