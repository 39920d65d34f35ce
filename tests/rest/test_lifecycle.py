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
