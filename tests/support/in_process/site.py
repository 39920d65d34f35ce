"""The REST API and an S3 gateway in this process, over real PostgreSQL and segments in memory."""

import json
from contextlib import contextmanager
from functools import cached_property, partialmethod
from unittest.mock import patch

from django.test import Client

from buckets import control
from objects import blocking
from objects.access_logs.buffer import LogBuffer
from objstore_api.s3.gateway import Gateway
from objstore_api.swift.gateway import Gateway as SwiftGateway
from objstore_core.base.config import config
from objstore_core.base.db.pools import MISC
from objstore_core.base.io import bridge
from objstore_core.base.names import random_hex
from objstore_core.base.signing.sigv4_client import Signer
from objstore_core.tenants import accounts, credentials, tokens
from objstore_core.tenants.models import AccountUser
from tests.support.namespace import store_in_memory
from tests.support.raw_asgi import RawClient, in_header, plain


class Api:
    """One user, with a token for REST and an access key for S3."""

    def __init__(self, site, user, **grant):
        self.site, self.user, self.tenant = site, user, user.tenant
        self.token, self.secret = tokens.issue(user, "test", **grant)
        key = credentials.add_key(user)
        self.key = key
        self.signer = Signer(key.access_key, key.secret_key)

    def request(self, method, path, body=b"", *, headers=None, expect=None, **query):
        """`path` is below /api/v1/ unless it starts with a slash. Bodies are bytes or JSON."""
        response = Client().generic(
            method,
            path if path.startswith("/") else f"/api/v1/{path}",
            body if isinstance(body, bytes) else json.dumps(body),
            headers={"Authorization": f"Bearer {self.secret}", **(headers or {})},
            query_params=query,
        )
        assert expect in (None, response.status_code), response.getvalue()
        return response

    get = partialmethod(request, "GET")
    head = partialmethod(request, "HEAD")
    put = partialmethod(request, "PUT")
    post = partialmethod(request, "POST")
    patch = partialmethod(request, "PATCH")
    delete = partialmethod(request, "DELETE")

    def s3(self, method, target, body=b"", headers=None):
        """A signed request to the S3 gateway."""
        return self.site.send_s3(in_header(self.signer, method, target, body, headers))

    @cached_property
    def swift_token(self):
        login = {"x-auth-user": self.key.access_key, "x-auth-key": self.key.secret_key}
        return self.site.swift("GET", "/auth/v1.0", headers=login, expect=200)["x-auth-token"]

    @property
    def swift_account(self):
        return f"/v1/AUTH_{self.tenant.account_id}"

    def swift(self, method, target="", body=b"", headers=None, *, owner=None, expect=None):
        """A Swift request below this user's account, or below `owner`'s."""
        headers = {"x-auth-token": self.swift_token, **(headers or {})}
        return self.site.swift(
            method, (owner or self).swift_account + target, body, headers, expect
        )

    def new_bucket(self, versioning=""):
        made = control.create(self.tenant.id, f"bucket-{random_hex(12)}", region="us-east-1")
        if versioning:
            control.set_versioning(made.id, versioning)
        return made.name

    def new_user(self, *statements, **grant):
        """Another user of this tenant, whose policy has these statements."""
        policy = {"Version": "2012-10-17", "Statement": list(statements)}
        user = AccountUser.objects.create(tenant=self.tenant, name=random_hex(12), policy=policy)
        return Api(self.site, user, **grant)

    def new_token(self, **grant):
        return Api(self.site, self.user, **{"role": self.token.role, **grant})


class Site:
    def __init__(self, store):
        self.store = store
        gateway = Gateway(config(), store)
        self._gateway, self._activity = RawClient(gateway), gateway.activity
        self._swift = RawClient(SwiftGateway(config(), store))

    def swift(self, method, target, body=b"", headers=None, expect=None):
        """A request to the Swift API; the response's header names are put in lower case."""
        request = plain(method, target, body, headers)
        if method == "PUT":
            request = request.with_header(b"content-length", b"%d" % len(body))
        response = bridge.run(self._swift.send(request))
        response.headers = [(name.lower(), value) for name, value in response.headers]
        assert expect in (None, response.status), (response.status, response.body)
        return response

    def flush_activity(self):
        bridge.run(
            self._activity.flush(lambda sql, batch: self.store.lanes.fetch(MISC, sql, (batch,)))
        )

    def publish_live_requests(self):
        bridge.run(
            self._activity.live.publish(
                lambda sql, text: self.store.lanes.fetch(MISC, sql, (text,))
            )
        )

    def new_tenant(self, role="tenant_admin"):
        name = accounts.create_tenant(f"tenant-{random_hex(12)}").tenant.name
        return Api(self, accounts.find_user(name), role=role)

    def send_s3(self, request):
        return bridge.run(self._gateway.send(request))


@contextmanager
def running_site():
    opening = store_in_memory()
    store, _ = bridge.run(opening.__aenter__())
    # Tests flush the log themselves. Its timer would write an object in the middle of a later test.
    store.access_logs = LogBuffer(interval_s=86_400)
    try:
        with patch.object(blocking, "_stores", {}):
            blocking.install(store)
            yield Site(store)
    finally:
        bridge.run(opening.__aexit__(None, None, None))
