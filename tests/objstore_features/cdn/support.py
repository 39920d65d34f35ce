"""Steps that the CDN tests share."""

import http.client
import json
from contextlib import closing, suppress
from typing import NamedTuple

from django.db.models.functions import Now

from objstore_core.jobs.step import NotYet
from objstore_features.cdn import registry
from objstore_features.cdn.models import Cdn, Purge
from tests.support.journals import settle
from workers.handlers.caches.cdn import cdn
from workers.handlers.caches.cdn_purge import cdn_purge

SECRET = "5e" * 32
DOMAIN = "cdn.example.net"


class Answer(NamedTuple):
    status: int
    body: bytes
    headers: http.client.HTTPMessage

    @property
    def is_hit(self):
        return self.headers["x-cache"] == "HIT"


def fetch(port, target, headers=None, method="GET"):
    """Sends the target exactly as it is given."""
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
        connection.request(method, target, headers=headers or {})
        answer = connection.getresponse()
        return Answer(answer.status, answer.read(), answer.headers)


def queue_purges():
    settle()
    list(cdn("", None, None))


def run_purges(*, repeat=False):
    """One round of both jobs. With `repeat`, second purges are due now."""
    queue_purges()
    if repeat:
        Purge.objects.filter(state="sent").update(due=Now())
    for one in Cdn.objects.all():
        for index in range(len(one.urls)):
            with suppress(NotYet):
                list(cdn_purge(registry.job_subject(one.name, index), None, None))


def statement(bucket, effect="Allow", pattern="*", **more):
    resource = f"arn:aws:s3:::{bucket}/{pattern}"
    common = {"Principal": "*", "Action": "s3:GetObject", "Resource": resource}
    return {"Effect": effect, **common, **more}


def set_policy(s3, bucket, *statements):
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": list(statements)}))


def publish(s3, bucket, **more):
    set_policy(s3, bucket, statement(bucket, **more))
