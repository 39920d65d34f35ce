"""What an S3 client needs to connect: a `.env` file, and snippets for common clients."""

from __future__ import annotations

import json
import shlex
from dataclasses import dataclass, field

from objstore_core.base.config import config


@dataclass(frozen=True, kw_only=True)
class ClientSettings:
    """Each text quotes the values for its own language."""

    endpoint: str
    bucket: str
    prefix: str = ""
    access_key: str = "..."
    secret_key: str = field(default="...", repr=False)
    region: str = field(default_factory=lambda: config().s3.region)

    def env_file(self) -> str:
        """Variables for dotenv libraries, Docker Compose and shells."""
        variables = {
            "AWS_ACCESS_KEY_ID": self.access_key,
            "AWS_SECRET_ACCESS_KEY": self.secret_key,
            "AWS_ENDPOINT_URL": self.endpoint,
            "AWS_REGION": self.region,
            "AWS_DEFAULT_REGION": self.region,
            "S3_BUCKET": self.bucket,
            "S3_PREFIX": self.prefix,
        }
        return "".join(
            f"{name}={shlex.quote(value)}\n" for name, value in variables.items() if value
        )

    def snippets(self, *, writes: bool = True) -> dict[str, str]:
        """Examples that take the key from the environment, and upload a file or else list."""
        folder = f"{self.bucket}/{self.prefix}"
        url, remote = shlex.quote(f"s3://{folder}"), shlex.quote(f"objstore:{folder}")
        endpoint, bucket, prefix, key = (
            json.dumps(text, ensure_ascii=False)
            for text in (self.endpoint, self.bucket, self.prefix, f"{self.prefix}hello.txt")
        )
        if writes:
            # Under SSE-KMS the ETag is no MD5. rclone would take its upload for corrupt and
            # delete it, unless it skips that comparison.
            aws, rclone = (
                f"cp hello.txt {url}",
                f"copy --no-check-dest --s3-no-head --ignore-checksum hello.txt {remote}",
            )
            python = f's3.put_object(Bucket={bucket}, Key={key}, Body=b"Hello")'
            node = f'await s3.putObject({{ Bucket: {bucket}, Key: {key}, Body: "Hello" }});'
        else:
            aws, rclone = f"ls {url}", f"ls {remote}"
            python = f"print(s3.list_objects_v2(Bucket={bucket}, Prefix={prefix}))"
            node = f"console.log(await s3.listObjectsV2({{ Bucket: {bucket}, Prefix: {prefix} }}));"
        return {
            "awscli": f"aws --endpoint-url {shlex.quote(self.endpoint)} s3 {aws}",
            "boto3": f'import boto3\n\ns3 = boto3.client("s3", endpoint_url={endpoint})\n{python}',
            "Node.js": (
                'import { S3 } from "@aws-sdk/client-s3";\n\n'
                f"const s3 = new S3({{ endpoint: {endpoint}, forcePathStyle: true }});\n{node}"
            ),
            "rclone": (
                "rclone config create objstore s3 provider=Other env_auth=true no_check_bucket=true"
                f" endpoint={shlex.quote(self.endpoint)} region={self.region}\nrclone {rclone}"
            ),
            "django-storages": _DJANGO.format(endpoint=endpoint, bucket=bucket, prefix=prefix),
        }


_DJANGO = """\
STORAGES = {{
    "default": {{
        "BACKEND": "storages.backends.s3.S3Storage",
        "OPTIONS": {{"endpoint_url": {endpoint}, "bucket_name": {bucket}, "location": {prefix}}},
    }},
    "staticfiles": {{"BACKEND": "django.contrib.staticfiles.storage.StaticFilesStorage"}},
}}"""
