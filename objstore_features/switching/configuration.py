"""What `mc admin config` has stored on the volume."""

from __future__ import annotations

import json
from collections.abc import Iterator

from django.db import transaction

from objstore_core.base.complaint import Complaint
from objstore_core.base.errors import StoreError
from objstore_core.tenants.iam.actors import Actor
from objstore_features.importing.findings import SETTING
from objstore_features.minio_config import identity_sections, notify_sections, syntax
from objstore_features.minio_config.syntax import Section, Values
from objstore_features.minio_config.variables import is_off
from objstore_features.minio_volume.drives import REMEDY
from objstore_features.minio_volume.volume import Volume
from objstore_features.replication.formats.inventory import Report

_VARIABLES = {
    ("region", "name"): "MINIO_REGION_NAME",
    ("site", "region"): "MINIO_REGION_NAME",
    ("api", "cors_allow_origin"): "MINIO_API_CORS_ALLOW_ORIGIN",
    ("compression", "enable"): "MINIO_COMPRESSION_ENABLE",
}
# These decide who has access, so the volume alone would grant the wrong rights.
_AUTHORITIES = ("policy_plugin", "policy_opa", "etcd")
# A section is in use if it names a server.
_ADDRESSES = (
    "endpoint", "endpoints", "url", "address", "broker", "brokers", "server_addr", "config_url",
    "connection_string", "dsn_string", "nsqd_address",
)  # fmt: skip


class Configuration:
    """Raises `Complaint` if starting with it would allow more than MinIO did."""

    def __init__(self, volume: Volume) -> None:
        try:
            self._sections: dict[Section, Values] = {
                Section(subsystem, name): {one["key"]: one["value"] for one in pairs or ()}
                for subsystem, named in json.loads(
                    volume.document("config/config.json") or "{}"
                ).items()
                for name, pairs in (named or {}).items()
            }
        except ValueError, TypeError, KeyError, AttributeError:
            raise Complaint(f"MinIO's configuration has an unknown format. {REMEDY}") from None
        for section, _ in self._in_use():
            if section.subsystem in _AUTHORITIES:
                raise Complaint(f"MinIO's configuration uses {section}. {REMEDY}")
        if is_off(self._value("api", "root_access")):
            raise Complaint(
                "MinIO's configuration has root_access=off. Turn it on there, and after the switch"
                " disable the root key with `objstore key disable KEY`."
            )

    def variables(self) -> dict[str, str]:
        """The settings that differ from MinIO's defaults, as its variables."""
        values = ((name, self._value(*place)) for place, name in _VARIABLES.items())
        return {name: value for name, value in values if value not in ("", "*", "off")}

    def supported(self, report: Report) -> list[tuple[Section, Values]]:
        """The event targets and identity sources. Other sections in use go to `report`."""
        found = []
        for section, values in self._in_use():
            try:
                found.append((Section.parse(str(section)), section.effective(values)))
            except StoreError as error:
                is_known = section.subsystem in syntax.KEYS
                why = error.message if is_known else "It is not supported here."
                report.add(SETTING, detail=f"The configuration {section} is left out. {why}")
        return found

    def carry(self, actor: Actor, report: Report) -> None:
        """Create the supported sections, except those that variables have defined."""
        for section, values in self.supported(report):
            kind = identity_sections if section.is_identity else notify_sections
            try:
                with transaction.atomic():
                    if kind.read(section) is None:
                        kind.write(actor, section, values)
            except (StoreError, Complaint) as error:
                report.add(SETTING, detail=f"The configuration {section} is left out. {error}")

    def _value(self, subsystem: str, key: str) -> str:
        return self._sections.get(Section(subsystem), {}).get(key, "")

    def _in_use(self) -> Iterator[tuple[Section, Values]]:
        for section, values in self._sections.items():
            if any(map(values.get, _ADDRESSES)) and not is_off(values.get("enable")):
                yield section, {key: value for key, value in values.items() if value}
