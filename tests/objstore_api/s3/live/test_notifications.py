"""Events from a live store reach a webhook, a Redis stream and a Celery broker."""

import hmac
import json

import kombu
import redis

from objstore_core.base.settings.redis_url import RedisAddress
from tests.support.local_store import wait_for
from tests.support.webhook import webhook


def test_every_kind_of_target_gets_the_matching_events(store, s3, account, versioned, redis_url):
    with webhook() as hook, redis.Redis.from_url(redis_url) as client:
        kinds = {
            "webhook": ("--url", hook.url, "--secret", "s"),
            "redis": ("--url", redis_url),
            "celery": ("--url", redis_url, "--task", "app.uploaded"),
        }
        rules = [
            {
                "Id": kind,
                "QueueArn": store.manage_json("events", "add", kind, "--kind", kind, *flags)["arn"],
                "Events": ["s3:ObjectCreated:*", "s3:LifecycleExpiration:*"],
                "Filter": {"Key": {"FilterRules": [{"Name": "Suffix", "Value": ".jpg"}]}},
            }
            for kind, flags in kinds.items()
        ]
        s3.put_bucket_notification_configuration(
            Bucket=versioned, NotificationConfiguration={"QueueConfigurations": rules}
        )
        assert (
            s3.get_bucket_notification_configuration(Bucket=versioned)["QueueConfigurations"]
            == rules
        )

        s3.put_object(Bucket=versioned, Key="skipped.txt")
        put = s3.put_object(Bucket=versioned, Key="a/é b.jpg", Body=b"12345")
        expiry = {"Status": "Enabled", "Prefix": "", "Expiration": {"Date": "2020-01-01"}}
        s3.put_bucket_lifecycle_configuration(
            Bucket=versioned, LifecycleConfiguration={"Rules": [expiry]}
        )
        store.manage("jobs", "run", "lifecycle")
        wait_for(
            lambda: (
                len(hook.records) == client.xlen("objstore:events") == client.llen("celery") == 2
            ),
            "the events",
            tail=store.log_tail,
        )

        created, expired = hook.records
        assert expired["eventName"] == "LifecycleExpiration:DeleteMarkerCreated"
        assert created["userIdentity"]["principalId"] == account.access_key
        subject = created["s3"]["object"]
        assert (subject["key"], subject["size"], subject["versionId"]) == (
            "a/%C3%A9+b.jpg",
            5,
            put["VersionId"],
        )
        headers, body = hook.requests[0]
        digest = hmac.digest(b"s", f"{headers['X-Objstore-Timestamp']}.".encode() + body, "sha256")
        assert headers["X-Objstore-Signature"] == f"sha256={digest.hex()}"
        streamed = json.loads(client.xrange("objstore:events")[0][1][b"event"])
        with kombu.Connection(RedisAddress.parse(redis_url).broker_url) as broker:
            task = broker.SimpleQueue("celery", no_ack=True).get_nowait()
        assert task.headers["task"] == "app.uploaded"
        assert [m["Records"][0]["s3"]["object"] for m in (streamed, task.payload[0][0])] == [
            subject
        ] * 2
