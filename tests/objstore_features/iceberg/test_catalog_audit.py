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
    [(detail,)] = waiting(bucket, "detail", type="change")
    assert detail["catalog"] == {"removed": [], "written": ["new/"]}


def test_a_refused_rename_names_both_tables(rest, endpoint, api, bucket):
    enable(api, bucket, "--denials")
    key = api.new_user({"Effect": "Deny", "Action": "s3:*", "Resource": "*"}).key
    form = {
        "grant_type": "client_credentials",
        "client_id": key.access_key,
        "client_secret": key.secret_key,
    }
    token = requests.post(f"{endpoint}/_iceberg/v1/oauth/tokens", form).json()["access_token"]
    ends = {end: {"namespace": ["n"], "name": end} for end in ("source", "destination")}
    url = f"{endpoint}/_iceberg/v1/{bucket}/tables/rename"
    requests.post(url, json=ends, headers={"Authorization": f"Bearer {token}"})
    assert waiting(bucket, "key", type="denial") == [("n/source",), ("n/destination",)]
