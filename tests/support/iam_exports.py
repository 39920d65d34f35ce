"""Archives like those of `mc admin cluster iam export`."""

import io
import json
import zipfile

FILES = ("policies", "users", "groups", "svcaccts", "user_mappings", "group_mappings")
EMPTY = {name: {} for name in FILES}


def policy(effect="Allow", action="s3:*", **more):
    statement = {"Effect": effect, "Action": [action], "Resource": ["arn:aws:s3:::*"], **more}
    return {"Version": "2012-10-17", "Statement": [statement]}


def archive(files):
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", zipfile.ZIP_DEFLATED) as written:
        for name, content in files.items():
            written.writestr(f"iam-assets/{name}.json", json.dumps(content))
    return buffer.getvalue()
