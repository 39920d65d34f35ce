"""Addresses, and messages to real servers on loopback."""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from dataclasses import replace
from unittest.mock import Mock

import pytest
from django.core.management import get_commands, load_command_class

from objstore_core.base import notices
from objstore_core.base.config import config, override
from objstore_features.health import addresses, delivery, messages
from objstore_features.health.addresses import Address
from objstore_features.health.codes import KINDS
from objstore_features.health.problems import Problem, State
from objstore_site.home import record
from objstore_site.local import __main__ as local
from objstore_site.server import command as server
from objstore_site.status.probes import examine
from tests.support.mailbox import mailbox
from tests.support.repository import REPOSITORY
from tests.support.webhook import Handler, webhook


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
    assert text.startswith("Degraded [conflict]: ")
    assert "[2J. See `objstore" in text
    [letter] = mail.messages
    assert letter["Subject"].endswith("degraded: conflict")
    assert letter.get_content_type() == "text/plain"


def test_a_webhook_gets_its_exact_url_and_a_redirect_is_no_delivery(monkeypatch):
    paths, suffix = [], "/a,b?sig=a+b%2B;c&flag&d=1&d=2"

    def answer(request):
        paths.append(request.path)
        request.rfile.read(int(request.headers.get("Content-Length", 0)))
        request.send_response(302 if request.command == "POST" else 200)
        request.send_header("Location", "/login")
        request.end_headers()

    for method in ("do_GET", "do_POST"):
        monkeypatch.setattr(Handler, method, answer, raising=False)
    with webhook() as hook:
        [result] = delivery.send([(Address("a", hook.url + suffix), messages.test_message())])

    assert "302" in result.error
    assert paths == [f"/hook{suffix}"]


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


@pytest.mark.parametrize("words", [("run", "--home"), ("server",)])
def test_an_invalid_setting_is_announced_for_the_named_home(tmp_path, monkeypatch, words):
    (tmp_path / "run").mkdir()
    (tmp_path / "run/runner.lock").touch()
    (tmp_path / notices.ADDRESSES_FILE).write_text("{}")
    monkeypatch.setenv("OBJSTORE_S3_PORT", "x")
    monkeypatch.setattr(sys, "argv", [*words, str(tmp_path)])
    monkeypatch.setattr(subprocess, "Popen", start := Mock())

    assert {"run": local, "server": server}[words[0]].main() == 1

    assert start.call_args.kwargs["env"]["OBJSTORE_HOME"] == str(tmp_path)
    assert "OBJSTORE_S3_PORT" in notices.read(tmp_path)[notices.START].problem


def test_a_stopped_server_is_advised_to_start_as_before(tmp_path):
    with override(replace(config(), home=tmp_path, explicit=frozenset()), database={"url": ""}):
        assert "same server command" not in examine(config()).problems[0].fix
        record.create(tmp_path, ())
        assert "same server command" in examine(config()).problems[0].fix


def test_every_code_is_documented_and_has_a_valid_command():
    page = (REPOSITORY / "docs/problems.md").read_text()
    for code, kind in KINDS.items():
        assert f"| `{code}` | {kind.meaning} | {'Yes' if kind.is_choice else 'No'} |" in page
        assert KINDS.keys() >= set(kind.causes)
        name, *words = shlex.split(kind.command)
        if name != "run":
            parser = load_command_class(get_commands()[name], name).create_parser("objstore", name)
            parser.parse_args(words)
