"""The calls of `mc admin config`, `mc admin service restart` and `mc idp openid|ldap add`."""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Callable
from functools import partial
from typing import Any
from urllib.parse import unquote

from objstore_api.s3.minio.admin.wire import Request, Route
from objstore_core.base.errors import InvalidArgument, OperationNotImplemented
from objstore_core.tenants.iam.actors import Actor
from objstore_features.identity import accounts
from objstore_features.minio_config import operators, service, syntax
from objstore_features.minio_config.syntax import Section, Values

# Without this header, mc asks for a restart.
_change = partial(Route, lock=accounts.lock, headers=((b"x-minio-config-applied", b"true"),))


def find(method: str, path: str) -> Route | None:
    """`path` is what follows the API's version."""
    match method, path.split("/"):
        case "GET", ["idp-config", kind]:
            return Route(partial(_list_providers, kind), encrypted="reply")
        case "GET", ["idp-config", kind, name]:
            return Route(partial(_show_provider, kind, name), encrypted="reply")
        case "PUT" | "POST", ["idp-config", kind, name]:
            write = service.add if method == "PUT" else service.update
            return _change(partial(_write_provider, write, kind, name), encrypted="request")
        case "DELETE", ["idp-config", kind, name]:
            return _change(partial(_remove_provider, kind, name))
    return _ROUTES.get(f"{method} {path}")


def _set(request: Request) -> None:
    for section, values in syntax.parse(_text(request)):
        service.put(request.actor, section, values)


def _get(request: Request) -> bytes:
    section = Section.parse(key := request.query.required("key"))
    found = {section: service.get(request.actor, section)}
    if ":" not in key:
        found |= service.listing(request.actor, section.subsystem)
    return "".join(f"{one.render(values)}\n" for one, values in found.items()).encode()


def _reset(request: Request) -> None:
    head, *keys = _text(request).split() or [""]
    section = Section.parse(head)
    if keys:
        emptied = section.read_values(" ".join(f"{key}=" for key in keys))
        service.update(request.actor, section, emptied)
    else:
        service.put(request.actor, section, {"enable": "off"})


def _help(request: Request) -> dict[str, Any]:
    operators.require(request.actor)
    asked = request.query.get("subSys")
    keys = syntax.KEYS[Section.parse(asked).subsystem] if asked else syntax.KEYS
    return {"subSys": asked, "keysHelp": [{"key": key, "optional": True} for key in keys]}


def _restart(request: Request) -> dict[str, Any]:
    """Every change is already in effect, so no process needs to restart."""
    operators.require(request.actor)
    if (action := request.query.required("action")) != "restart":
        raise OperationNotImplemented(f"The service action {action[:64]!r} is not supported.")
    is_dry_run = request.query.flag("dry-run")
    return {"action": action, "dryRun": is_dry_run, "results": [{"host": request.host}]}


def _list_providers(kind: str, request: Request) -> list[dict[str, Any]]:
    found = service.listing(request.actor, _provider(kind, "").subsystem)
    return [
        {"type": kind, "name": one.name, "enabled": syntax.is_enabled(values)} | _role(values)
        for one, values in found.items()
    ]


def _show_provider(kind: str, name: str, request: Request) -> dict[str, Any]:
    values = service.get(request.actor, _provider(kind, name))
    shown = sorted((values | _role(values)).items())
    info = [{"key": key, "value": value, "isCfg": key in values} for key, value in shown if value]
    return {"type": kind, "name": name, "info": info}


def _write_provider(
    write: Callable[[Actor, Section, Values], None], kind: str, name: str, request: Request
) -> None:
    section = _provider(kind, name)
    write(request.actor, section, section.read_values(_text(request)))


def _remove_provider(kind: str, name: str, request: Request) -> None:
    """Deleting the source would delete its people's keys, which MinIO keeps."""
    service.update(request.actor, _provider(kind, name), {"enable": "off"})


def _provider(kind: str, name: str) -> Section:
    return Section.parse(unquote(f"identity_{kind}:{name}"))


def _role(values: Values) -> Values:
    """Scripts read this ARN to pass it to STS."""
    if not values.get("role_policy"):
        return {}
    digest = hashlib.sha1(values["client_id"].encode(), usedforsecurity=False).digest()
    name = base64.urlsafe_b64encode(digest).decode().rstrip("=")
    return {"roleARN": f"arn:minio:iam:::role/{name}"}


def _text(request: Request) -> str:
    operators.require(request.actor)  # before parsing, which is slow for some long lines
    text = request.body.decode(errors="replace")
    if "\0" in text or "\ufffd" in text:
        raise InvalidArgument("The configuration must be UTF-8 text without NUL characters.")
    return text


_ROUTES = {
    "PUT set-config-kv": _change(_set, encrypted="request", is_local=True),
    "DELETE del-config-kv": _change(_reset, encrypted="request", is_local=True),
    "GET get-config-kv": Route(_get, ("key",), "reply"),
    "GET help-config-kv": Route(_help, ("subSys", "key")),
    "POST service": Route(
        _restart, ("action", "dry-run", "type", "force", "by-node", "wait"), is_local=True
    ),
}
