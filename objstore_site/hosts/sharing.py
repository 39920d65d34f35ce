"""The check of `objstore doctor` for remotes and event targets that all tenants may use."""

from __future__ import annotations

from collections.abc import Iterator

from objstore_core.base.config import Config
from objstore_features.events import targets
from objstore_features.events.models import EventTarget
from objstore_features.replication.models import Remote
from objstore_features.replication.peers import claims, remotes
from objstore_features.replication.transfers import links
from objstore_site.system.findings import Finding


def check(config: Config) -> Iterator[Finding]:
    """Warn of each shared remote and target, and of tenants that replicate to the same bucket."""
    for remote in Remote.objects.order_by("name"):
        if warning := remotes.sharing_warning(remote):
            fix = f"Unless that is intended, run `objstore remote set {remote.name} --tenant NAME`."
            yield Finding(warning, fix, "warning")
    for target in EventTarget.objects.order_by("name"):
        if warning := targets.sharing_warning(target):
            fix = (
                "Unless that is intended, run"
                " `objstore events add NAME --url URL --update --tenant TENANT`."
            )
            yield Finding(warning, fix, "warning")
    for link in links.all_links().defer("report"):
        if (rival := claims.rival_of(link)) is not None:
            yield Finding(
                f"{link.bucket} replicates to {link.destination}, as does {rival.bucket} of"
                " another tenant.",
                "Remove the rules of one of them.",
                "warning",
            )
