"""Company log-ins against the in-process gateway."""

import re
from urllib.parse import urlencode

from axes.models import AccessAttempt
from botocore.exceptions import ClientError

from objstore_core.tenants.iam.external import IdentitySource
from objstore_features.identity import sources
from tests.support.in_process.aws import Aws, send


def exchange(site, **parameters):
    """The clients of the credentials that STS issues, or its error code."""
    response = send(site, "POST", f"http://127.0.0.1:9000/?{urlencode(parameters)}")
    found = dict(re.findall(r"<(\w+)>([^<]*)</", response.body.decode()))
    return found.get("Code") or Aws(site, found)


def new_key(api, user):
    made = api.post("access-keys", {"user": user}, expect=201).json()
    return Aws(api.site, {"AccessKeyId": made["access_key"], "SecretAccessKey": made["secret_key"]})


def writable(client, bucket, *folders):
    """The folders in which the client may write."""
    allowed = []
    for folder in folders:
        try:
            client.s3.put_object(Bucket=bucket, Key=f"{folder}/file")
            allowed.append(folder)
        except ClientError as error:
            if error.response["Error"]["Code"] != "AccessDenied":
                raise
    return allowed


def role_of(browser):
    """The role of a Django test client's log-in, or None."""
    return browser.get("/api/v1/me").json().get("role")


def remove_sources():
    for source in IdentitySource.objects.all():
        sources.delete("test", source.name)
    AccessAttempt.objects.all().delete()
