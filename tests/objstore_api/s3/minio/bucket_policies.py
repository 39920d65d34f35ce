"""A bucket policy for everyone, in one call."""

import json


def allow(s3, bucket, *actions, effect="Allow", keys="*", **more):
    resources = [f"arn:aws:s3:::{bucket}", f"arn:aws:s3:::{bucket}/{keys}"]
    statement = {"Effect": effect, "Principal": "*", "Action": actions, "Resource": resources}
    policy = {"Version": "2012-10-17", "Statement": [statement | more]}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps(policy))
