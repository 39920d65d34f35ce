"""A bucket's website configuration as XML."""

from buckets.configuration.website import RoutingRule, Website
from objstore_api.s3.shapes import xml
from objstore_api.s3.shapes.rules import group, number, section
from objstore_api.s3.shapes.xml import Node, element

_ROOT = "WebsiteConfiguration"
_REDIRECT_ALL = "RedirectAllRequestsTo"


def parse_website(body: bytes) -> Website:
    root = xml.parse(body, _ROOT)
    root.only("IndexDocument", "ErrorDocument", "RoutingRules", _REDIRECT_ALL)
    redirect = section(root, _REDIRECT_ALL, "HostName", "Protocol")
    return Website(
        index_document=section(root, "IndexDocument", "Suffix").value("Suffix"),
        error_document=section(root, "ErrorDocument", "Key").value("Key"),
        redirect_host=redirect.value("HostName"),
        redirect_protocol=redirect.value("Protocol"),
        rules=[_parsed_rule(one) for one in section(root, "RoutingRules", "RoutingRule").children],
    )


def _parsed_rule(node: Node) -> RoutingRule:
    node.only("Condition", "Redirect")
    condition = section(node, "Condition", "KeyPrefixEquals", "HttpErrorCodeReturnedEquals")
    names = ("HostName", "Protocol", "ReplaceKeyPrefixWith", "ReplaceKeyWith", "HttpRedirectCode")
    redirect = section(node, "Redirect", *names)
    return RoutingRule(
        prefix=condition.value("KeyPrefixEquals"),
        error_code=number(condition, "HttpErrorCodeReturnedEquals"),
        host=redirect.value("HostName"),
        protocol=redirect.value("Protocol"),
        replace_prefix=redirect.value("ReplaceKeyPrefixWith"),
        replace_key=redirect.value("ReplaceKeyWith"),
        status=number(redirect, "HttpRedirectCode"),
    )


def website_result(site: Website) -> bytes:
    redirect = element("HostName", site.redirect_host), element("Protocol", site.redirect_protocol)
    return xml.document(
        _ROOT,
        (
            group(_REDIRECT_ALL, *redirect),
            group("IndexDocument", element("Suffix", site.index_document)),
            group("ErrorDocument", element("Key", site.error_document)),
            group("RoutingRules", *map(_printed_rule, site.rules)),
        ),
    )


def _printed_rule(rule: RoutingRule) -> str:
    return group(
        "RoutingRule",
        group(
            "Condition",
            element("KeyPrefixEquals", rule.prefix),
            element("HttpErrorCodeReturnedEquals", rule.error_code),
        ),
        group(
            "Redirect",
            element("HostName", rule.host),
            element("Protocol", rule.protocol),
            element("ReplaceKeyPrefixWith", rule.replace_prefix),
            element("ReplaceKeyWith", rule.replace_key),
            element("HttpRedirectCode", rule.status),
        ),
    )
