"""The Django example, run by the commands of its README."""

import os
import shutil
import socket
import subprocess
import sys
from contextlib import ExitStack

import pytest
import requests

from tests.support.local_store import free_ports, wait_for
from tests.support.repository import REPOSITORY


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@pytest.mark.extended
def test_an_upload_from_the_browser_is_recorded_by_the_task(
    store, anonymous_page, redis_url, tmp_path
):
    page, port, access = anonymous_page, free_ports(1)[0], store.access
    store.manage(
        "events",
        "add",
        "library",
        "--kind=celery",
        f"--url={redis_url}",
        "--task=library.record_upload",
    )
    where = {
        "cwd": shutil.copytree(REPOSITORY / "examples" / "django_media", tmp_path / "example"),
        "env": {
            "PATH": os.environ["PATH"],
            "AWS_ENDPOINT_URL": access.endpoint,
            "AWS_ACCESS_KEY_ID": access.access_key,
            "AWS_SECRET_ACCESS_KEY": access.secret_key,
            "CELERY_BROKER_URL": redis_url.replace("unix:", "redis+socket:").replace(
                "?db=", "?virtual_host="
            ),
        },
    }
    for command in ("migrate", "create_bucket"):
        subprocess.run([sys.executable, "manage.py", command], check=True, **where)
    with ExitStack() as stack:
        for command in (
            "-m celery --app library.celery worker --pool solo",
            f"manage.py runserver {port} --noreload",
        ):
            process = stack.enter_context(
                subprocess.Popen([sys.executable, *command.split()], **where)
            )
            stack.callback(process.kill)
        wait_for(lambda: is_listening(port), "the example to start")
        page.goto(f"http://127.0.0.1:{port}/")
        page.get_by_label("Document").set_input_files(
            {"name": "é 1+1.txt", "mimeType": "text/plain", "buffer": b"two"}
        )
        page.get_by_role("button", name="Upload").click()
        page.get_by_text("Uploaded.").wait_for()
        link = page.get_by_role("link", name="é 1+1.txt")
        wait_for(lambda: page.reload() and link.count(), "the task to record it")
        assert requests.get(link.get_attribute("href"), timeout=60).content == b"two"
