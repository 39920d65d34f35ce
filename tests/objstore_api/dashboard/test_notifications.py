"""Addresses and acknowledgements in the dashboard, which calls their REST resources."""

from dataclasses import replace

import pytest

from objstore_core.base import notices
from objstore_core.base.config import config, override
from objstore_features.activity.models import NotificationAddress
from objstore_features.health import addresses
from objstore_features.health.problems import Problem, State
from tests.objstore_api.dashboard.test_integrations import UI, save, submit
from tests.support.in_process.logins import logged_in
from tests.support.webhook import webhook


def test_an_address_is_saved_tested_hidden_and_removed(operator, tmp_path):
    client, page = logged_in(operator), f"{UI}/notifications/"
    with webhook() as hook, override(replace(config(), home=tmp_path)):
        url = f"{hook.url}/s3cret"
        refused = submit(client, "notifications/new/", name="a", url="ftp://a", heartbeat="on")
        assert "needs an http" in refused.text
        save(client, "notifications/new/", name="chat", url=f" {url}\n")
        shown = client.post(page, {"test": "chat"}, follow=True).text

        assert "was delivered" in shown
        assert len(hook.requests) == 1
        assert [one.open().url for one in addresses.read_copy()] == [url]
        assert "s3cret" not in shown + (tmp_path / notices.ADDRESSES_FILE).read_text()
        assert b"s3cret" not in bytes(NotificationAddress.objects.get().url)
        client.post(page, {"remove": "chat"})
        assert addresses.read_copy() == []


@pytest.mark.parametrize("code", ["keys", "no-redundancy"])
def test_only_the_present_standing_choice_is_acknowledged(operator, monkeypatch, code):
    client, choice = logged_in(operator), Problem(State.WARNING, "One copy.", "", code, "1")
    present = [choice]
    monkeypatch.setattr("objstore_site.status.records.problems", lambda: present)
    monkeypatch.setattr("objstore_api.dashboard.attention._errors", list)

    def tone(*problems, **posted):
        present[:] = problems
        if posted:
            client.post("/ui/cluster/acknowledge/", posted)
        return client.get("/ui/").context["health"].tone

    assert tone(choice) == "warning"
    assert tone(choice, code=code) == "success"
    assert tone(replace(choice, subject="2")) == "warning"
    assert tone(replace(choice, level=State.DEGRADED)) == "danger"
    assert tone(replace(choice, code="certificate"), code="certificate") == "warning"
    assert tone(choice, code=code, withdraw="1") == "warning"
