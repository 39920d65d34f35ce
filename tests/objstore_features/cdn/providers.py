"""Mocks of the purge APIs of Cloudflare, Fastly and CloudFront, with their documented limits.

`allowance` is how many more requests (for CloudFront, paths in progress) a mock accepts.
"""

import json
import re
import time
from xml.etree import ElementTree

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

RESOURCE, TOKEN, KEY_ID = "Resource1", "the-api-token", "AKIDEXAMPLE"


def _json(status, document, **headers):
    return (
        status,
        {n.replace("_", "-"): v for n, v in headers.items()},
        json.dumps(document).encode(),
    )


class Cloudflare:
    batch, allowance = 100, 25
    # None if the token may not read the zone's settings.
    browser_ttl_s = 0

    def __init__(self):
        self.purged = []

    def __call__(self, call):
        def error(status, code, message, **headers):
            errors = [{"code": code, "message": message}]
            return _json(status, {"success": False, "errors": errors, "result": None}, **headers)

        if call.headers.get("authorization") != f"Bearer {TOKEN}":
            return error(401, 10000, "Authentication error")
        if (call.method, call.target) == ("GET", f"/zones/{RESOURCE}/settings/browser_cache_ttl"):
            if self.browser_ttl_s is None:
                return error(403, 9109, "Unauthorized to access requested resource")
            result = {"id": "browser_cache_ttl", "value": self.browser_ttl_s}
            return _json(200, {"success": True, "errors": [], "result": result})
        if (call.method, call.target) != ("POST", f"/zones/{RESOURCE}/purge_cache"):
            return error(404, 7003, "Could not route to the zone")
        tags = json.loads(call.body)["tags"]
        if not 1 <= len(tags) <= self.batch or any(re.search("[ ,]", tag) for tag in tags):
            return error(400, 1015, "Invalid tags")
        if self.allowance < 1:
            return error(429, 1134, "Unable to purge, rate limit reached", retry_after=20)
        self.allowance -= 1
        self.purged += tags
        return _json(200, {"success": True, "errors": [], "messages": [], "result": {"id": "1"}})


class Fastly:
    batch, allowance = 256, 1000

    def __init__(self):
        self.purged = []

    def __call__(self, call):
        if call.headers.get("fastly-key") != TOKEN:
            return _json(401, {"msg": "Provided credentials are missing or invalid"})
        if (call.method, call.target) != ("POST", f"/service/{RESOURCE}/purge"):
            return _json(404, {"msg": "Record not found", "detail": "Cannot find service"})
        keys = json.loads(call.body)["surrogate_keys"]
        if not 1 <= len(keys) <= self.batch:
            return _json(400, {"msg": "Bad request", "detail": "Too many surrogate keys"})
        if self.allowance < 1:
            reset = int(time.time()) + 3000
            return _json(429, {"msg": "Too many requests"}, fastly_ratelimit_reset=reset)
        self.allowance -= 1
        if "fastly-soft-purge" not in call.headers:
            self.purged += keys
        return _json(200, dict.fromkeys(keys, "108-1391560174-974124"))


class CloudFront:
    batch, allowance = 3000, 3000
    tag_header, status, may_read, uncached_errors = None, "Deployed", True, ()
    NAMESPACE = {"": "http://cloudfront.amazonaws.com/doc/2020-05-31/"}

    def __init__(self):
        self.purged, self.references, self.wildcards = [], set(), 0

    def __call__(self, call):
        def error(status, code):
            inner = f"<Type>Sender</Type><Code>{code}</Code><Message>Refused.</Message>"
            return status, {}, f"<ErrorResponse><Error>{inner}</Error></ErrorResponse>".encode()

        if not self._is_signed(call):
            return error(403, "SignatureDoesNotMatch")
        if (call.method, call.target) == ("GET", f"/2020-05-31/distribution/{RESOURCE}"):
            return (200, {}, self._distribution()) if self.may_read else error(403, "AccessDenied")
        if call.target != f"/2020-05-31/distribution/{RESOURCE}/invalidation":
            return error(404, "NoSuchDistribution")
        root = ElementTree.fromstring(call.body)
        paths = [one.text for one in root.findall("Paths/Items/Path", self.NAMESPACE)]
        reference = root.findtext("CallerReference", None, self.NAMESPACE)
        if root.findtext("Paths/Quantity", None, self.NAMESPACE) != str(len(paths)):
            return error(400, "InconsistentQuantities")
        if len(paths) > self.batch:
            return error(413, "BatchTooLarge")
        item = r"/[^\s*~<>\"#\x80-\U0010ffff]{0,3999}\*?|#[!-)+\--~]{1,256}"
        is_valid = all(re.fullmatch(item, p) for p in paths)
        if not is_valid or not reference or reference in self.references:
            return error(400, "InvalidArgument")
        wildcards = sum(path.endswith("*") for path in paths)
        if self.wildcards + wildcards > 15 or self.allowance < max(1, len(paths) - wildcards):
            return error(400, "TooManyInvalidationsInProgress")
        self.wildcards += wildcards
        self.allowance -= len(paths) - wildcards
        self.references.add(reference)
        self.purged += paths
        return 201, {}, b"<Invalidation><Id>I1</Id><Status>InProgress</Status></Invalidation>"

    def _distribution(self):
        errors = "".join(
            f"<CustomErrorResponse><ErrorCode>{status}</ErrorCode>"
            "<ErrorCachingMinTTL>0</ErrorCachingMinTTL></CustomErrorResponse>"
            for status in self.uncached_errors
        )
        tags = f"<CacheTagConfig><HeaderName>{self.tag_header}</HeaderName></CacheTagConfig>"
        return (
            f'<Distribution xmlns="{self.NAMESPACE[""]}"><Status>{self.status}</Status>'
            "<DistributionConfig><Origins><HeaderName>X-Objstore-Cdn</HeaderName></Origins>"
            f"<CustomErrorResponses><Items>{errors}</Items></CustomErrorResponses>"
            f"{tags if self.tag_header else ''}</DistributionConfig></Distribution>"
        ).encode()

    def _is_signed(self, call):
        given = call.headers["authorization"]
        names = re.search("SignedHeaders=([^,]+)", given)[1].split(";")
        url = f"http://{call.headers['host']}{call.target}"
        signed = {name: call.headers[name] for name in names}
        request = AWSRequest(call.method, url, signed, call.body)
        request.context["timestamp"] = call.headers["x-amz-date"]
        auth = SigV4Auth(Credentials(KEY_ID, TOKEN), "cloudfront", "us-east-1")
        text = auth.string_to_sign(request, auth.canonical_request(request))
        return (
            call.headers["x-amz-content-sha256"] == auth.payload(request)
            and f"Credential={auth.scope(request)}," in given
            and given.endswith(f"Signature={auth.signature(text, request)}")
        )


MOCKS = {"cloudflare": Cloudflare, "fastly": Fastly, "cloudfront": CloudFront}
