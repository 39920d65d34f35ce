"""A key for an app, and finding out why its requests fail."""

import pytest
from botocore import auth
from botocore.exceptions import ClientError
from playwright.sync_api import expect

from tests.objstore_api.dashboard.browser.support import assert_accessible, press
from tests.support.accounts import client_for
from tests.support.local_store import wait_for

pytestmark = pytest.mark.cluster


def explain(page, term):
    url = f"/ui/access/failures/?q={term}"
    wait_for(lambda: ">Explain<" in page.request.get(url).text(), "the failure to be listed")
    page.goto(url)
    press(page, "Explain", "link")
    expect(page.get_by_text("Why it failed")).to_be_visible()


def test_an_app_gets_a_key_and_its_failures_explain_themselves(page, rest, monkeypatch, caplog):
    rest("PUT", "buckets/gallery")
    deny = {"Sid": "KeepAll", "Effect": "Deny", "Principal": "*", "Action": "s3:DeleteObject"}
    rest("PUT", "buckets/gallery/policy", json={"Statement": [deny | {"Resource": "*"}]})
    page.goto("/ui/buckets/gallery/connect/")
    press(page, "Create a key for this bucket", "link")
    page.get_by_label("Name", exact=True).fill("gallery-app")
    page.get_by_label("Prefix", exact=True).fill("uploads")
    page.get_by_label("Read and write").check()
    assert_accessible(page)
    press(page, "Create key")
    with page.expect_download() as download:
        press(page, "Download .env")
    assert_accessible(page)
    env = dict(line.split("=", 1) for line in download.value.path().read_text().splitlines())
    endpoint, key = env["AWS_ENDPOINT_URL"], env["AWS_ACCESS_KEY_ID"]
    s3 = client_for(endpoint, key, env["AWS_SECRET_ACCESS_KEY"])

    page.goto("/ui/requests/?q=gallery-app")
    s3.put_object(Bucket="gallery", Key="uploads/<b>cat", Body=b"x")
    expect(page.get_by_role("table")).to_contain_text("/gallery/uploads/<b>cat")
    assert_accessible(page)

    with pytest.raises(ClientError, match="AccessDenied"):
        s3.delete_object(Bucket="gallery", Key="uploads/denied")
    # With awscrt installed, botocore would choose a signer that logs nothing.
    monkeypatch.setitem(auth.AUTH_TYPE_MAPS, "s3v4", auth.S3SigV4Auth)
    with caplog.at_level("DEBUG", "botocore.auth"), pytest.raises(ClientError):
        client_for(endpoint, key, "a-wrong-secret").get_object(Bucket="gallery", Key="missigned")

    explain(page, "uploads/denied")
    expect(page.get_by_role("main")).to_contain_text("gallery-app needed s3:DeleteObject")
    press(page, "Open this statement", "link")
    editor = page.get_by_label("Policy document")
    expect(editor).to_be_focused()
    assert "KeepAll" in editor.evaluate("e => e.value.slice(e.selectionStart, e.selectionEnd)")

    explain(page, "missigned")
    pasted = {
        "secret key is wrong": caplog.text,
        "Header host differs": caplog.text.replace("host:", "host:proxy."),
    }
    for verdict, log in pasted.items():
        page.get_by_label("The client's canonical request").fill(log)
        press(page, "Compare")
        expect(page.get_by_text(verdict)).to_be_visible()
    assert_accessible(page)

    page.set_viewport_size({"width": 375, "height": 700})
    zone = {"timezoneId": "Asia/Tokyo"}
    page.context.new_cdp_session(page).send("Emulation.setTimezoneOverride", zone)
    page.goto("/ui/access/")
    page.reload()
    last_use = page.locator("tr", has_text=key).locator("[data-label='Last used'] > time")
    expect(last_use).to_contain_text("JST")
    assert page.locator(".table-responsive").evaluate("e => e.scrollWidth <= e.clientWidth")
