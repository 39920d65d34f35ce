"""Replication rules read back as they were written, and each element does what it says."""

import json

import pytest

from buckets.models import BucketDocument
from objstore_features.replication.models import Link
from tests.support.in_process.aws import Aws, allow, trust
from tests.support.in_process.boto import refused
from tests.support.in_process.logins import logged_in
from tests.support.in_process.replicating import link, run, versions

ON, OFF, QUARTER = {"Status": "Enabled"}, {"Status": "Disabled"}, {"Minutes": 15}
TAG = {"Key": "a", "Value": "b"}
TRANSLATION = {"AccessControlTranslation": {"Owner": "Destination"}}


@pytest.fixture
def target(api):
    yield api.new_bucket("Enabled")
    Link.objects.all().delete()


def save(s3, source, target, in_rule=None, in_destination=None):
    destination = {"Bucket": f"arn:aws:s3:::{target}", **(in_destination or {})}
    rule = {"ID": "all", **ON, "Destination": destination, **(in_rule or {})}
    configuration = {"Role": "arn:aws:iam::123456789012:role/unknown", "Rules": [rule]}
    s3.put_bucket_replication(Bucket=source, ReplicationConfiguration=configuration)
    return configuration


def test_a_configuration_reads_back_as_it_was_written(api, s3, versioned, target):
    for in_rule, in_destination in [
        ({}, {}),
        ({"Prefix": ""}, {"StorageClass": "STANDARD"}),
        ({"Prefix": "a", "DeleteMarkerReplication": ON}, {}),
        ({"Filter": {}}, {"Metrics": OFF}),
        ({"Filter": {"Prefix": ""}, "Priority": 0, "DeleteMarkerReplication": OFF}, {}),
        ({"Filter": {"Tag": TAG}, "ExistingObjectReplication": OFF}, {}),
        ({"Filter": {"And": {"Tags": [TAG]}}, "ExistingObjectReplication": ON}, {}),
        ({"Filter": {"And": {"Prefix": "", "Tags": [TAG]}}}, {}),
        ({"SourceSelectionCriteria": {"ReplicaModifications": ON}}, {}),
        ({"SourceSelectionCriteria": {"ReplicaModifications": OFF}}, {}),
        ({"SourceSelectionCriteria": {"SseKmsEncryptedObjects": ON}}, {}),
        ({"SourceSelectionCriteria": {}}, {"EncryptionConfiguration": {}}),
        ({}, {"EncryptionConfiguration": {"ReplicaKmsKeyID": "key"}}),
        (
            {},
            {
                "ReplicationTime": ON | {"Time": QUARTER},
                "Metrics": ON | {"EventThreshold": QUARTER},
            },
        ),
        ({}, {"Account": api.tenant.account_id, **TRANSLATION}),
    ]:
        written = save(s3, versioned, target, in_rule, in_destination)
        assert s3.get_bucket_replication(Bucket=versioned)["ReplicationConfiguration"] == written


def test_what_cannot_be_honoured_is_refused(api, s3, versioned, target):
    for code, in_rule, in_destination in [
        ("NotImplemented", {"SourceSelectionCriteria": {"SseKmsEncryptedObjects": OFF}}, {}),
        ("MalformedXML", {"SourceSelectionCriteria": {"ReplicaModifications": {"Status": ""}}}, {}),
        ("MalformedXML", {}, {"AccessControlTranslation": {"Owner": "Source"}}),
        ("InvalidArgument", {}, {"Account": "000000000000"}),
        ("InvalidArgument", {}, {"ReplicationTime": ON | {"Time": {"Minutes": 1}}}),
    ]:
        with refused(code):
            save(s3, versioned, target, in_rule, in_destination)
    api.get(f"buckets/{versioned}/replication", expect=404)


def test_the_previous_release_can_read_the_stored_rules(s3, versioned, target):
    save(s3, versioned, target, {}, {"Metrics": ON, **TRANSLATION})
    stored = json.loads(BucketDocument.objects.get(bucket__name=versioned).body)
    known = """destination id enabled priority prefix tags storage_class kms_key_id delete_markers
        version_deletes existing_objects has_filter_element"""
    assert stored["rules"][0].keys() == set(known.split())


@pytest.mark.parametrize(("status", "tags"), [(ON, {"a": "b"}), (OFF, {})])
def test_replica_modifications_can_be_turned_off(api, s3, versioned, target, status, tags):
    link(api, versioned, (target, {}))
    save(s3, target, versioned, {"SourceSelectionCriteria": {"ReplicaModifications": status}})
    s3.put_object(Bucket=versioned, Key="replica", Body=b"x")
    s3.put_object(Bucket=target, Key="own", Body=b"x")
    run(versioned, target)
    for key in ("replica", "own"):
        s3.put_object_tagging(Bucket=target, Key=key, Tagging={"TagSet": [TAG]})
    run(versioned, target)
    found = dict(versions(versioned).values_list("key", "tags"))
    assert found == {"replica": tags, "own": {"a": "b"}}


def test_an_owner_override_leaves_the_acl_behind(s3, versioned, target):
    save(s3, versioned, target, {}, TRANSLATION)
    s3.put_object(Bucket=versioned, Key="a", Body=b"x", ACL="public-read")
    run(versioned)
    assert versions(target).get().acl is None


def test_the_dashboard_sets_the_role_and_keeps_what_it_does_not_show(api, s3, versioned, target):
    role = Aws.of(api).new_role("copy", trust("s3.amazonaws.com", kind="Service"), allow("s3:*"))
    save(s3, versioned, target, {}, {"Metrics": ON})
    ui, url = logged_in(api), f"/ui/buckets/{versioned}/replication/"
    path = f"buckets/{versioned}/replication"
    ui.post(url, {"part": "replication", "role": role, "etag": api.get(path)["ETag"]})
    edited = {"id": "all", "bucket": target, "ignore_replicas": "on", "etag": api.get(path)["ETag"]}
    ui.post(f"{url}?rule=0", edited)
    stored = api.get(path).json()
    (rule,) = stored["rules"]
    assert (stored["role"], rule["metrics"], rule["replica_modifications"]) == (role, True, False)
