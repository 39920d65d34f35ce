"""Reads the identities on MinIO's volume into the form of its IAM export."""

from __future__ import annotations

import json
import re
from base64 import b64decode, urlsafe_b64decode
from collections import defaultdict
from typing import Any

from objstore_core.tenants.iam.built_in import MINIO_BUILT_IN
from objstore_features.importing import iam_export
from objstore_features.importing.findings import IDENTITY, NOTE
from objstore_features.minio_volume.volume import Volume
from objstore_features.replication.formats.inventory import Report
from objstore_features.switching.versions import printable

_PATHS = {
    "users": r"users/(.+)/identity\.json",
    "svcaccts": r"service-accounts/(.+)/identity\.json",
    "groups": r"groups/(.+)/members\.json",
    "policies": r"policies/(.+)/policy\.json",
    "user_mappings": r"policydb/users/(.+)\.json",
    "group_mappings": r"policydb/groups/(.+)\.json",
    "stsuser_mappings": r"policydb/sts-users/(.+)\.json",
}
# What cannot be read may have denied anything. Whoever loses a Deny gets no rights.
_UNREADABLE, _UNREADABLE_POLICY = "unreadable at MinIO", {"Statement": [{"Effect": "Deny"}]}

_Files = defaultdict[str, dict[str, Any]]


def read(volume: Volume, report: Report) -> iam_export.Export:
    """What is not understood goes to `report`, and leaves those it may concern without rights."""
    files: _Files = defaultdict(dict)
    for name, policy in MINIO_BUILT_IN.items():
        files["policies"][name] = json.loads(policy.versions["v1"]["source"])
    failed, sessions = [], 0
    for document in volume.documents("config/iam"):
        path = document.name.removeprefix("config/iam/")
        sessions += path.startswith("sts/")
        for kind, pattern in _PATHS.items():
            if match := re.fullmatch(pattern, path, re.DOTALL):
                try:
                    entry = _entry(kind, json.loads(document.content or b""))
                    iam_export.from_files(defaultdict(dict, {kind: {match[1]: entry}}))
                    files[kind][match[1]] = entry
                except LookupError, TypeError, ValueError, AttributeError, RecursionError:
                    failed.append((kind, match[1]))
                    why = document.problem or "Its content is not understood."
                    report.add(IDENTITY, detail=f"{printable(path)} grants nothing. {why}")
                break
        else:
            if document.problem and not path.startswith("sts/"):
                report.add(IDENTITY, detail=f"{printable(path)}: {document.problem}")
    for kind, name in failed:
        _withhold(files, kind, name)
    if sessions:
        report.add(NOTE, detail=f"Temporary credentials end at the switch: {sessions}.")
    return iam_export.from_files(files)


def _entry(kind: str, stored: dict[str, Any]) -> Any:
    if kind == "policies":
        return stored.get("Policy", stored)  # earlier releases stored the bare document
    if kind.endswith("mappings"):
        return {"policy": stored["policy"].strip()}
    if kind == "groups":
        return stored
    credentials = stored["credentials"]
    if kind == "users":
        return credentials
    claims = json.loads(urlsafe_b64decode(credentials["sessionToken"].split(".")[1] + "=="))
    account = credentials | {"parent": credentials["parentUser"], "claims": claims}
    if claims["sa-policy"] != "inherited-policy":
        account["sessionPolicy"] = json.loads(b64decode(claims["sessionPolicy"])) or {}
    return account


def _withhold(files: _Files, kind: str, name: str) -> None:
    if kind == "policies":
        files[kind][name] = _UNREADABLE_POLICY
    elif kind == "groups":
        files[kind][name] = {"status": "enabled", "members": list(files["users"])}
        _withhold(files, "group_mappings", name)
    elif kind.endswith("mappings"):
        files["policies"][_UNREADABLE] = _UNREADABLE_POLICY
        files[kind][name] = {"policy": _UNREADABLE}
