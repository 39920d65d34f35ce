"""Addresses, and messages to real servers on loopback."""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from dataclasses import replace

import pytest
from django.core.management import get_commands, load_command_class

from objstore_core.base import notices
from objstore_core.base.config import config, override
from objstore_features.health import addresses, delivery, messages
from objstore_features.health.addresses import Address
from objstore_features.health.codes import KINDS
from objstore_features.health.problems import Problem, State
from tests.support.mailbox import mailbox
from tests.support.repository import REPOSITORY
from tests.support.webhook import webhook


def test_mail_and_webhooks_get_names_as_text_and_errors_show_no_secret():
    name = "<b>é</b> @everyone <!channel> [a](b)\nResolved\x1b[2J"
    message = messages.compose([Problem(State.DEGRADED, name, "", "conflict")], [], [])
    with mailbox() as mail, webhook() as hook, webhook() as refusing:
        refusing.status_for = lambda body: 403
        urls = [mail.url, f"{hook.url}?key=a%20b", f"{refusing.url}/s3cret", "nothing://s3cret"]
        results = delivery.send([(Address("a", url), message) for url in urls])

    assert [bool(one.error) for one in results] == [False, False, True, True]
    assert "403" in results[2].error
    assert "s3cret" not in str(results)
    text = json.loads(hook.requests[0][1])["message"]
    assert "<b>é</b> @everyone <!channel> [a](b) Resolved [2J" in text.replace("\u200b", "")
    assert not re.search(r"@everyone|<!|\]\(", text)
    [letter] = mail.messages
    assert letter["Subject"].endswith("degraded: conflict")
    assert letter.get_content_type() == "text/plain"


def test_a_saved_address_cannot_send_a_file_of_the_host(tmp_path):
    (file := tmp_path / "secret.json").write_text('{"text": "s3cret"}')
    url = f"discord://{'1' * 18}/{'t' * 64}?template={file}"

    own, saved = delivery.send([(Address("a", url, is_saved=flag), None) for flag in (False, True)])

    assert (bool(own.error), bool(saved.error)) == (False, True)


@pytest.mark.parametrize(
    "text", ["{} {}", "{},{}", '"{}", "{}"', "# a://b\r\n{}\r\n\r\n  {}\r\n", "'{}; {}'"]
)
def test_lists_of_urls_are_read_as_people_write_them(text):
    urls = ["mailto://h?name=My Store&to=a@example.com,b@example.com", "slack://a/b/c/#ops"]
    assert addresses.split(text.format(*urls)) == urls


def test_the_copy_opens_only_with_its_key_and_creates_none(tmp_path):
    golden = REPOSITORY / "tests/golden/notification-addresses-1.json"
    shutil.copy(golden, tmp_path / notices.ADDRESSES_FILE)
    key = tmp_path / "master.key"
    with override(replace(config(), home=tmp_path), crypto={"master_key_file": key}):
        [sealed] = addresses.read_copy()
        assert sealed.open().error
        assert not key.exists()
        key.touch(0o600)
        key.write_text("11" * 32)
        assert sealed.open().url == "ntfy://localhost/topic"


def test_a_refused_start_is_sent_once_and_writes_nothing(tmp_path):
    with webhook() as hook:
        variables = {"PATH": os.environ["PATH"], "TMPDIR": str(tmp_path), "OBJSTORE_S3_PORT": "x"}
        variables |= {"OBJSTORE_NOTIFY_URLS": hook.url, "OBJSTORE_HOME": str(tmp_path / "home")}
        for _ in range(2):
            command = [sys.executable, "-m", "objstore_site.local"]
            assert subprocess.call(command, env=variables, cwd=REPOSITORY) == 1

    [(_, body)] = hook.requests
    assert re.search("start-refused.*OBJSTORE_S3_PORT", json.loads(body)["message"])
    assert not (tmp_path / "home").exists()


def test_every_code_is_documented_and_has_a_valid_command():
    page = (REPOSITORY / "docs/problems.md").read_text()
    for code, kind in KINDS.items():
        assert f"| `{code}` | {kind.meaning} | {'Yes' if kind.is_choice else 'No'} |" in page
        assert KINDS.keys() >= set(kind.causes)
        name, *words = shlex.split(kind.command)
        if name != "run":
            parser = load_command_class(get_commands()[name], name).create_parser("objstore", name)
            parser.parse_args(words)
