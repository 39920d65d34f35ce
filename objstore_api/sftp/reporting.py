"""What operators see of SFTP: metrics, the request log, traffic, and live and failed requests."""

from __future__ import annotations

from time import monotonic

from objects.access.requester import Requester
from objects.services.files.dispatch import Operation
from objstore_api.sftp.paths import Place
from objstore_core.base.errors import StoreError
from objstore_core.base.names import random_hex
from objstore_core.base.observability import metrics
from objstore_core.base.observability.request_log import AccessLog
from objstore_core.tenants.principal import Caller
from objstore_features.activity.explanations import explain
from objstore_features.activity.recorder import Failure, Recorder


class Call:
    """One call of a service, with the fields that the request log reads."""

    def __init__(
        self, operation: Operation, place: Place, who: Requester, caller: Caller, started: float
    ) -> None:
        self.operation, self.place, self.who, self.caller = operation, place, who, caller
        self.started, self.request_id = started, random_hex(16).upper()
        self.method, self.peer, self.headers = "SFTP", who.client.peer, who.client.headers
        self.path = f"/{place.bucket}/{place.key}".rstrip("/") or "/"
        self.raw_path = self.path.encode()
        self.query: dict[str, str] = {}
        self.bytes_in = self.bytes_out = 0
        self.error: StoreError | None = None


class Reporter:
    def __init__(self, access_log: AccessLog | None = None) -> None:
        self.activity = Recorder()
        self._log = access_log

    def add(self, call: Call) -> None:
        """Report a call that has ended. The server's own calls count only if they fail."""
        error, caller, bucket = call.error, call.caller, call.who.bucket
        if error is None and not call.operation.logged_as:
            return
        status, duration_s = error.public.status if error else 200, monotonic() - call.started
        name, tenant_id = call.operation.name, caller.tenant_id
        metrics.sftp_requests.add((name, str(status)))
        metrics.sftp_duration.observe(duration_s, (name,))
        metrics.sftp_bytes.add(("in",), by=call.bytes_in)
        metrics.sftp_bytes.add(("out",), by=call.bytes_out)
        self.activity.count(
            tenant_id, status, duration_s, call.bytes_in, call.bytes_out, bucket, caller.key_id
        )
        self.activity.live.recent.append((
            call.started, tenant_id, bucket, caller.key_id, caller.user_name, f"SFTP {name}",
            call.path, None, status, duration_s, call.bytes_in + call.bytes_out, call.peer,
            call.request_id,
        ))  # fmt: skip
        if self._log is not None:
            self._log.add(call, status, duration_s, error)
        # Clients ask for each name before they create it.
        if error is not None and (name, status) != ("HeadObject", 404):
            failure = Failure(
                tenant_id=tenant_id,
                bucket=call.place.bucket or None,
                operation=f"SFTP {name}",
                resource=call.path,
                status=status,
                code=error.public.code,
                reason=error.public.says if error.seen_as else error.message,
                principal=caller.key_id,
                address=call.peer,
                request_id=call.request_id,
                explanation=explain(error, caller),
            )
            self.activity.add_failure(failure)
