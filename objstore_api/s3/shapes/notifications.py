"""Notification rules as XML."""

from buckets.configuration.notifications import NotificationRule, Notifications
from objstore_api.s3.shapes import xml
from objstore_api.s3.shapes.xml import Node, element
from objstore_core.base.errors import InvalidArgument, OperationNotImplemented

_FILTERS = ("prefix", "suffix")


def parse_notifications(body: bytes) -> Notifications:
    node = xml.parse(body, "NotificationConfiguration")
    if node.child("EventBridgeConfiguration") is not None:
        raise OperationNotImplemented("EventBridge is not implemented; use an event target.")
    node.only("QueueConfiguration", "TopicConfiguration", "CloudFunctionConfiguration")
    rules: list[NotificationRule] = []
    seen: set[tuple[object, ...]] = set()
    for child in node.children:
        rule = _parsed_rule(child)
        effect = rule.arn, frozenset(rule.events), rule.prefix, rule.suffix
        # `mc event add` appends its rule each time, and leaves it to the server to notice.
        if child.value("Id") or effect not in seen:
            rules.append(rule)
        seen.add(effect)
    return Notifications(rules)


def _parsed_rule(node: Node) -> NotificationRule:
    kind = node.name.removesuffix("Configuration")
    node.only("Id", "Event", "Filter", kind)
    outer = node.child("Filter") or Node("Filter", {})
    outer.only("S3Key")
    filters: dict[str, str] = {}
    for rule in (rule for key in outer.children for rule in key.children):
        name = rule.required("Name").strip().lower()
        if name not in _FILTERS or name in filters:
            raise InvalidArgument("A filter has at most one prefix rule and one suffix rule.")
        filters[name] = rule.required("Value")
    return NotificationRule(
        id=node.value("Id") or "",
        arn=node.required(kind).strip(),
        events=[event.text.strip() for event in node.all("Event")],
        element=kind,
        **filters,
    )


def notifications_result(notifications: Notifications | None) -> bytes:
    rules = notifications.rules if notifications else ()
    return xml.document("NotificationConfiguration", map(_printed_rule, rules))


def _printed_rule(rule: NotificationRule) -> str:
    inside = element("Id", rule.id) + element(rule.element, rule.public_arn)
    inside += "".join(element("Event", event) for event in rule.events)
    # S3 capitalizes a filter's name, but `mc event rm` finds its rule only by the lower-case one.
    spell = str.lower if rule.arn.startswith("arn:minio:") else str.title
    if filters := "".join(
        f"<FilterRule>{element('Name', spell(name))}{element('Value', value)}</FilterRule>"
        for name in _FILTERS
        if (value := getattr(rule, name))
    ):
        inside += f"<Filter><S3Key>{filters}</S3Key></Filter>"
    return f"<{rule.element}Configuration>{inside}</{rule.element}Configuration>"
