"""Lifecycle rules as JSON."""

SHORT = {"id": "logs", "prefix": "logs/", "enabled": True, "expiration_days": 30}


def test_a_rule_is_previewed_before_it_is_saved(api, bucket):
    url = f"/api/v1/buckets/{bucket}/lifecycle"
    for key in ("logs/a", "other"):
        api.put(f"/buckets/{bucket}/objects/{key}", expect=200)

    now = api.post(f"{url}/dry-run", {"rules": [SHORT]}, expect=200).json()
    later = api.post(
        f"{url}/dry-run", {"rules": [SHORT], "at": "2200-01-01T00:00Z"}, expect=200
    ).json()
    assert (now["objects"], later["objects"], later["actions"][0]["keys"]) == (0, 1, ["logs/a"])
    api.get(url, expect=404)

    saved = api.put(url, {"rules": [SHORT, {"expiration_date": "2200-01-01"}]}, expect=200).json()
    assert SHORT.items() <= saved["rules"][0].items()
    assert api.put(url, saved, expect=200).json() == saved


def test_a_misspelled_filter_is_refused_by_name(api, bucket):
    rule = {"prefx": "logs/", "expiration_days": 1}

    assert (
        "prefx"
        in api.put(f"/api/v1/buckets/{bucket}/lifecycle", {"rules": [rule]}, expect=400).text
    )


def test_version_limits_need_the_right_to_set_lifecycle_rules(api, bucket):
    url, limited = f"buckets/{bucket}/versioning", {"enabled": True, "max_versions": 2}
    user = api.new_user({"Effect": "Allow", "Action": "s3:PutBucketVersioning", "Resource": "*"})
    user.put(url, limited, expect=403)
    user.put(url, {"enabled": True}, expect=200)
    for _ in range(3):
        api.put(f"buckets/{bucket}/objects/key", expect=200)

    assert api.put(url, limited, expect=200).json()["max_versions"] == 2
    assert api.post(f"buckets/{bucket}/lifecycle/dry-run").json()["objects"] == 1


def test_an_operator_starts_a_pass(operator):
    job = operator.post("job-types/lifecycle/run", expect=202).json()

    assert operator.get(f"jobs/{job['id']}").json()["type"] == "lifecycle"
    operator.post("job-types/encode/run", expect=400)
