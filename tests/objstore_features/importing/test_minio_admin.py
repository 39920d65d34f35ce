"""The webhook targets in MinIO's configuration."""

from objstore_features.importing.minio_admin import parse_webhooks

CONFIG = """\
notify_webhook endpoint=http://a.test/ auth_token= queue_limit=0
# MINIO_NOTIFY_WEBHOOK_ENABLE_MY_ENV=on
# MINIO_NOTIFY_WEBHOOK_ENDPOINT_MY_ENV=http://b.test/
notify_webhook:MY_ENV
# notify_webhook:off enable=off endpoint=http://c.test/ auth_token=
notify_webhook:one endpoint=http://d.test/?x=1 auth_token="Basic b25l==" client_cert=
"""


def test_stored_targets_and_those_of_variables_are_found():
    found = parse_webhooks(CONFIG)
    assert {name: (one.url, one.token, one.is_from_variables) for name, one in found.items()} == {
        "_": ("http://a.test/", "", False),
        "MY_ENV": ("http://b.test/", "", True),
        "one": ("http://d.test/?x=1", "Basic b25l==", False),
    }
