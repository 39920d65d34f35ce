"""Logging in, and the overview, jobs, cluster and access pages."""

from base64 import b32decode

import boto3
import pytest
from botocore.exceptions import ClientError
from django_otp.oath import totp
from playwright.sync_api import expect

from tests.objstore_api.dashboard.browser.support import assert_accessible, confirm, press
from tests.support.local_store import wait_for


def test_logging_in_with_a_second_factor(anonymous_page, rest):
    page, password = anonymous_page, "a long passphrase"
    rest(
        "POST",
        "console-accounts",
        json={"username": "two-factor", "password": password, "user": "root"},
    )

    def log_in(code=""):
        page.get_by_label("Username").fill("two-factor")
        page.get_by_label("Password").fill(password)
        page.get_by_label("Authentication code").fill(code)
        press(page, "Log in")

    page.goto("/")
    assert_accessible(page)
    log_in()
    press(page, "Account: two-factor", "link")
    press(page, "Set up", "link")
    key = b32decode(page.locator("#setup-key").inner_text())
    assert_accessible(page)
    page.get_by_label("Your password").fill(password)
    page.get_by_label("Authentication code").fill(f"{totp(key):06}")
    press(page, "Turn on")
    press(page, "Done", "link")
    press(page, "Log out")
    log_in()
    expect(page.get_by_role("alert")).to_contain_text("authenticator app")
    log_in(f"{totp(key, drift=1):06}")
    expect(page.get_by_role("heading", level=1)).to_have_text("Overview")


def test_a_new_key_works_in_boto3_and_its_requests_show_up(page, store):
    page.goto("/ui/access/")
    assert_accessible(page)
    press(page, "Key for a user", "link")
    page.get_by_label("User", exact=True).select_option(label="default/root")
    press(page, "Create access key")
    s3 = boto3.client(
        "s3",
        endpoint_url=store.access.endpoint,
        region_name="us-east-1",
        aws_secret_access_key=page.get_by_label("Secret key").input_value(),
        aws_access_key_id=page.get_by_label("Access key").input_value(),
    )
    s3.create_bucket(Bucket="new-key")
    s3.put_object(Bucket="new-key", Key="a", Body=b"hello")
    assert s3.get_object(Bucket="new-key", Key="a")["Body"].read() == b"hello"
    with pytest.raises(ClientError, match="NoSuchKey"):
        s3.get_object(Bucket="new-key", Key="absent-in-s3")
    page.request.get("/api/v1/buckets/new-key/object-acl/absent-in-rest")

    failures = "/ui/access/failures/"
    wait_for(lambda: page.request.get(failures).text().count("absent-in-") == 2, "both failures")
    for url in (failures, "/ui/"):
        page.goto(url)
        assert_accessible(page)
    assert page.evaluate("Object.keys(Chart.instances).length") >= 4
    expect(page.locator(".alert:not(.alert-success)")).to_contain_text("drives share one disk")
    page.goto("/ui/buckets/new-key/traffic/")
    assert page.evaluate("Object.keys(Chart.instances).length") == 2
    assert_accessible(page)


@pytest.mark.extended
def test_draining_a_drive(page, store, rest):
    spare = store.home / "spare"
    spare.mkdir()
    number = rest("POST", "drives", json={"path": str(spare)}).json()["id"]
    page.goto("/ui/cluster/")
    drive = page.locator(f"#drive-{number}")
    press(drive, "Drain")
    confirm(page)
    expect(page.get_by_role("status")).to_contain_text("is draining")
    press(drive, "Remove")
    confirm(page)
    expect(page.get_by_role("status")).to_contain_text("is removed")
    expect(drive).to_have_count(0)
    assert_accessible(page)


@pytest.mark.extended
def test_what_if_is_drawn_on_the_map(page):
    page.goto("/ui/cluster/what-if/")
    page.get_by_role("checkbox", name="Drive 1", exact=True).check()
    press(page, "Simulate failure")
    expect(page.locator("#drive-1")).to_contain_text("Assumed lost")
    expect(page.get_by_text("Every object would stay readable")).to_be_visible()
    assert_accessible(page)


@pytest.mark.extended
def test_the_memory_page_shows_the_gateways_pools(page):
    page.goto("/ui/cluster/memory/")
    expect(page.get_by_label("Memory in use for writes")).to_be_visible()
    assert_accessible(page)


def test_running_a_scheduled_job_now(page):
    page.goto("/ui/jobs/")
    assert_accessible(page)
    press(page, "Schedule", "link")
    press(page.locator("#type-survey"), "Run now")
    expect(page.get_by_role("status")).to_contain_text("Queued: survey")
    assert_accessible(page)
