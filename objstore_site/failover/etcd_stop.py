"""Stops a member's etcd in a way that the primary's Patroni survives.

While etcd shuts down in order, its gateway answers requests with errors such as `Unknown`. Patroni
takes those for a refusal to renew its lease and demotes the primary at once, in spite of failsafe
mode. After a closed connection it asks the next voter instead. So etcd is killed, which its log is
made for, after it has handed over its leadership to spare the others an election.
"""

from __future__ import annotations

import http.client
import json
import ssl
from contextlib import closing, suppress
from typing import Any

from objstore_site.failover import certificates
from objstore_site.failover.members import ETCD_CLIENT_PORT
from objstore_site.failover.roster import Roster
from objstore_site.failover.site import Site
from objstore_site.supervision.child import Child

_TIMEOUT_S = 3.0
_FAILURES = (OSError, http.client.HTTPException, ValueError, KeyError)


def stop(child: Child, site: Site, roster: Roster) -> None:
    others = [host.address for host in roster.voters if host.name != site.name]
    if child.process is not None and others:
        context = certificates.client_context(site.membership, site.rotation)
        with suppress(*_FAILURES):
            _hand_over(context, site.membership.address, others)
    child.finish(within_s=0)


def _hand_over(context: ssl.SSLContext, own: str, others: list[str]) -> None:
    status = _call(context, own, "status", {})
    if status["leader"] != status["header"]["member_id"]:
        return
    for address in others:
        with suppress(*_FAILURES):
            successor = _call(context, address, "status", {})["header"]["member_id"]
            _call(context, own, "transfer-leadership", {"targetID": successor})
            return


def _call(context: ssl.SSLContext, address: str, method: str, request: dict[str, Any]) -> Any:
    connection = http.client.HTTPSConnection(
        address, ETCD_CLIENT_PORT, context=context, timeout=_TIMEOUT_S
    )
    with closing(connection):
        connection.request("POST", f"/v3/maintenance/{method}", json.dumps(request))
        answer = connection.getresponse()
        if answer.status != 200:
            raise http.client.HTTPException(answer.status)
        return json.load(answer)
