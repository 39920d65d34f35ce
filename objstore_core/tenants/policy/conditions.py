"""The `Condition` element of a policy statement. Invalid input raises ValueError."""

from __future__ import annotations

import base64
import ipaddress
import operator
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from decimal import Decimal, InvalidOperation
from functools import lru_cache
from typing import Any

from objstore_core.tenants.policy import grantees, kms_keys, login_keys
from objstore_core.tenants.policy.patterns import (
    Context,
    Implied,
    Inherited,
    Patterns,
    Undecided,
    Unknown,
)
from objstore_core.tenants.policy.vocabulary import normalize_key

_Test = Callable[[str, Context], bool]

_NEGATED = {
    "StringNotEquals": "StringEquals",
    "StringNotEqualsIgnoreCase": "StringEqualsIgnoreCase",
    "StringNotLike": "StringLike",
    "ArnNotEquals": "ArnEquals",
    "ArnNotLike": "ArnLike",
    "NumericNotEquals": "NumericEquals",
    "DateNotEquals": "DateEquals",
    "NotIpAddress": "IpAddress",
}
# Operator -> whether it has wildcards.
_STRINGS = {
    "StringEquals": False,
    "StringEqualsIgnoreCase": False,
    "StringLike": True,
    "ArnEquals": True,
    "ArnLike": True,
}
_ORDERINGS = {
    "Equals": operator.eq,
    "LessThan": operator.lt,
    "LessThanEquals": operator.le,
    "GreaterThan": operator.gt,
    "GreaterThanEquals": operator.ge,
}
_IDENTIFYING_KEYS = {
    "aws:principalaccount", "aws:principalarn", "aws:principalorgid", "aws:sourceaccount",
    "aws:sourcearn", "aws:sourceowner", "aws:sourcevpc", "aws:sourcevpce", "aws:userid",
}  # fmt: skip


class Condition:
    """One operator applied to one key."""

    def __init__(
        self, name: str, key: str, values: list[str], *, variables: bool, is_deny: bool = False
    ) -> None:
        self._quantifier, _, plain = name.rpartition(":")
        self._if_exists = plain.endswith("IfExists")
        plain = plain.removesuffix("IfExists")
        self._negated = plain in _NEGATED
        self._operator = _NEGATED.get(plain, plain)
        if (
            self._quantifier not in ("", "ForAllValues", "ForAnyValue")
            or self._operator not in _STRINGS.keys() | _COMPARISONS.keys()
            or (plain == "Null" and self._if_exists)
        ):
            raise ValueError(f"unknown condition operator {name!r}")
        self._key = normalize_key(key)
        self._is_tag = self._key.partition("/")[0].endswith("tag")
        self._is_grant = self._key.startswith(grantees.CONDITION_KEY_PREFIX)
        if self._is_grant:
            values = [grantees.normalize(value) for value in values]
        if self._key in login_keys.DN_KEYS:
            values = [login_keys.normalize_dn(value) for value in values]
        self._values = values
        self._test = _compile(self._operator, values, variables, is_deny != self._negated)
        if self._key == kms_keys.CONDITION_KEY and self._operator in _STRINGS:
            test = _compile(self._operator, kms_keys.with_names(values), variables)
            self._test = lambda value, context: any(
                test(spelling, context) for spelling in kms_keys.spellings(value)
            )
        if self._is_grant and self._operator in _STRINGS:
            plain_test = self._test
            self._test = lambda value, context: any(
                plain_test(spelling, context) for spelling in grantees.spellings(value, values)
            )

    def holds(self, context: Context, *, is_deny: bool = False) -> bool:
        actual = context(self._key)
        if not actual and isinstance(actual, Unknown):
            return is_deny
        if self._operator == "Null":
            if isinstance(actual, Inherited):
                raise Undecided
            is_named = actual and not isinstance(actual, Implied)
            return self._test("false" if is_named else "true", context)
        if not actual and self._if_exists:
            return True
        if is_deny and self._is_grant and grantees.cannot_compare(actual, self._values):
            return True
        results = [self._test(value, context) != self._negated for value in actual]
        if is_deny and self._is_tag and len(results) > 1:
            return any(results)  # a second spelling of a tag's name must not lift a Deny
        if self._quantifier == "ForAllValues" or (self._negated and not self._quantifier):
            return all(results)
        return any(results)

    @property
    def restricts_callers(self) -> bool:
        """Whether it limits a statement to fixed callers or networks, so that it is not public."""
        if self._negated or self._if_exists or self._quantifier == "ForAllValues":
            return False
        if (self._operator, self._key) == ("IpAddress", "aws:sourceip"):
            networks = map(_network, self._values)
            return all(one.prefixlen >= (8 if one.version == 4 else 32) for one in networks)
        return (
            self._operator in _STRINGS
            and self._key in _IDENTIFYING_KEYS
            and set("*?$").isdisjoint("".join(self._values))
            and "anonymous" not in map(str.lower, self._values)
        )


def parse_conditions(element: object, *, variables: bool, is_deny: bool = False) -> list[Condition]:
    if not isinstance(element, Mapping):
        raise ValueError("Condition must be an object")
    conditions = []
    for name, keys in element.items():
        if not isinstance(keys, Mapping) or not keys:
            raise ValueError(f"{name!r} must map condition keys to values")
        for key, given in keys.items():
            values = given if isinstance(given, list) else [given]
            if not values or not all(isinstance(one, str | int | float) for one in values):
                raise ValueError(f"{key!r} needs a string, number or boolean, or a list of them")
            texts = [str(one).lower() if isinstance(one, bool) else str(one) for one in values]
            conditions.append(Condition(name, key, texts, variables=variables, is_deny=is_deny))
    return conditions


def _compile(
    name: str, values: list[str], variables: bool, unstated_matches: bool = False
) -> _Test:
    if name in _STRINGS:
        return Patterns(
            values,
            wildcards=_STRINGS[name],
            variables=variables,
            ignore_case=name.endswith("IgnoreCase"),
            unstated_matches=unstated_matches,
        ).matches
    parse, compare = _COMPARISONS[name]
    expected = [parse(value) for value in values]

    def test(value: str, context: Context) -> bool:
        try:
            actual = parse(value)
        except ValueError:
            return False
        return any(compare(actual, one) for one in expected)

    return test


def _number(text: str) -> Decimal:
    try:
        if (number := Decimal(text)).is_finite():
            return number
    except InvalidOperation:
        pass
    raise ValueError(f"{text!r} is not a number")


def _date(text: str) -> float:
    if text.isdecimal():
        return float(text)
    moment = datetime.fromisoformat(text)
    return moment.replace(tzinfo=moment.tzinfo or UTC).timestamp()


def _boolean(text: str) -> bool:
    if text.lower() not in ("true", "false"):
        raise ValueError(f"{text!r} is neither true nor false")
    return text.lower() == "true"


@lru_cache(maxsize=4096)
def _network(text: str) -> ipaddress.IPv4Network | ipaddress.IPv6Network:
    # A dual-stack socket reports IPv4 clients as ::ffff:a.b.c.d.
    plain = text.strip().removeprefix("::ffff:") if "." in text else text.strip()
    return ipaddress.ip_network(plain, strict=False)


_COMPARISONS: dict[str, tuple[Callable[[str], Any], Callable[[Any, Any], bool]]] = {
    **{f"Numeric{name}": (_number, compare) for name, compare in _ORDERINGS.items()},
    **{f"Date{name}": (_date, compare) for name, compare in _ORDERINGS.items()},
    "Bool": (_boolean, operator.eq),
    "Null": (_boolean, operator.eq),
    "BinaryEquals": (lambda text: base64.b64decode(text, validate=True), operator.eq),
    "IpAddress": (_network, lambda actual, network: actual.network_address in network),
}
