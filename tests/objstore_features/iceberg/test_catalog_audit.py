"""The catalog in its bucket's audit trail."""

import requests

from tests.support.audit import enable, waiting


def test_changes_reads_and_denials_are_audited(rest, endpoint, api, bucket):
    enable(api, bucket, "--reads", "--denials")
    rest("POST", "namespaces", {"namespace": ["new"]})
    rest("GET", "namespaces/new")
    assert not requests.get(f"{endpoint}/_iceberg/v1/{bucket}/namespaces").ok
    assert ("IcebergCreateNamespace",) in waiting(bucket, "operation", type="change")
    assert waiting(bucket, "key", type="read") == [("new",)]
    assert waiting(bucket, "action", type="denial") == [("IcebergListNamespaces",)]
