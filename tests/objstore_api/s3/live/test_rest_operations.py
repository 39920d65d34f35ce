"""The console, a Celery worker and the gateway cooperate as separate processes."""

import json
from urllib.request import Request, urlopen

from tests.support.local_store import wait_for


def send(method, url, body=None, headers=None):
    with urlopen(Request(url, body, headers or {}, method=method), timeout=60) as response:
        return response.read()


def test_an_upload_is_moved_by_a_job_and_shared_by_url(store, name):
    token = json.loads((store.home / "credentials.json").read_text())["api_token"]
    base = f"{store.wait_for_console()}/api/v1"

    def rest(method, path, **body):
        content = json.dumps(body).encode() if body else None
        headers = {"Authorization": f"Bearer {token}"}
        return json.loads(send(method, f"{base}/{path}", content, headers))

    archive = f"{name}-archive"
    rest("PUT", f"buckets/{name}")
    rest("PUT", f"buckets/{archive}", storage_policy="ec-4-2")
    upload = rest("POST", "uploads", bucket=name, key="a b", total_size=5)
    send("PUT", upload["parts"][0]["url"], b"hello")
    rest("POST", f"uploads/{upload['upload_id']}/complete")
    job = rest("POST", "batch", operation="move", bucket=name, prefix="", dest_bucket=archive)
    wait_for(lambda: rest("GET", f"batch/{job['id']}")["state"] == "done", "the batch job")

    assert rest("GET", f"buckets/{name}/search")["results"] == []
    assert send("GET", rest("POST", "presign", bucket=archive, key="a b")["url"]) == b"hello"
