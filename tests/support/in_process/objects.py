"""Sets up and inspects objects through the S3 gateway."""

from datetime import UTC, datetime
from urllib.parse import quote

from objects.models import Version


def put(api, bucket, key, body=None, **headers):
    """Returns the version's id. `tagging=` is the header `x-amz-tagging`, and so on."""
    sent = {
        ("" if name == "content_type" else "x-amz-") + name.replace("_", "-"): value
        for name, value in headers.items()
    }
    response = api.s3("PUT", f"/{bucket}/{quote(key)}", (body or key).encode(), sent)
    assert response.status == 200, response.body
    return dict(response.headers).get(b"x-amz-version-id", b"null").decode()


def contents(api, bucket):
    current = Version.objects.filter(bucket__name=bucket, is_latest=True, is_marker=False)
    return {row.key: api.s3("GET", f"/{bucket}/{quote(row.key)}").body.decode() for row in current}


def backdate(bucket, year):
    """Move the changes since the last call to the start of a year before 2010."""
    for column in ("last_modified", "superseded_at"):
        recent = Version.objects.filter(bucket__name=bucket, **{f"{column}__year__gt": 2010})
        recent.update(**{column: datetime(year, 1, 1, tzinfo=UTC)})


def allow(*actions, resource="*", **more):
    names = [f"s3:{action}" for action in actions]
    return {"Effect": "Allow", "Action": names, "Resource": f"arn:aws:s3:::{resource}", **more}


def all_keys(api, path, **query):
    """The keys and folders of every page."""
    keys, cursor = [], ""
    while cursor is not None:
        page = api.get(path, cursor=cursor, expect=200, **query).json()
        keys += [row["key"] for row in page["results"]] + page.get("prefixes", [])
        cursor = page["next_cursor"]
    return keys
