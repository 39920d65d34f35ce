"""Buckets, uploads and objects in Chromium."""

import io
import random
import re
import zipfile

import pytest
from playwright.sync_api import expect

from core.names import random_hex
from tests.browser.support import assert_accessible

pytestmark = pytest.mark.cluster


@pytest.fixture
def bucket(rest):
    name = f"bucket-{random_hex(8)}"
    rest("PUT", f"buckets/{name}")
    return name


def press(page, name, role="button"):
    page.get_by_role(role, name=name, exact=True).click()


def sees(page, text):
    expect(page.get_by_text(text)).to_be_visible()
    page.wait_for_load_state()


def drop(page, *paths):
    session = page.context.new_cdp_session(page)
    data = {"items": [], "files": list(map(str, paths)), "dragOperationsMask": 1}
    for kind in ("dragEnter", "dragOver", "drop"):
        session.send("Input.dispatchDragEvent", {"type": kind, "x": 600, "y": 300, "data": data})


@pytest.mark.timeout(900)
def test_a_new_bucket_takes_a_dropped_folder_and_a_large_file(page, rest, tmp_path):
    (tmp_path / "notes").mkdir()
    small = {f"notes/#{number} é?.txt": b"x" * number**2 * 500 for number in range(50)}
    large = (random.Random(1).randbytes((1 << 20) + 1) * 200)[: 200 << 20]
    for name, content in {**small, "large.bin": large}.items():
        (tmp_path / name).write_bytes(content)
    page.goto("/ui/buckets/")
    assert_accessible(page)
    press(page, "Create bucket", "link")
    page.get_by_label("Name").fill("dropped")
    press(page, "Create bucket")
    sees(page, "Nothing here yet")

    drop(page, tmp_path / "notes", tmp_path / "large.bin")

    # Each file gets the time-out, because a busy machine can take minutes for all of them.
    for done in range(1, 52):
        at_least = "|".join(map(str, range(done, 52)))
        sees(page, re.compile(f"Uploaded ({at_least}) of"))
    sees(page, "Uploaded 51 of 51")
    sees(page, "51 objects")
    (tmp_path / "large.bin").unlink()
    assert_accessible(page)
    assert hash(rest("GET", "buckets/dropped/objects/large.bin").content) == hash(large)
    press(page, "notes/", "link")
    page.wait_for_url("**/?prefix=*")
    with page.expect_download() as download:
        press(page, "Folder as zip", "link")
    archive = zipfile.ZipFile(io.BytesIO(download.value.path().read_bytes()))
    assert {name: archive.read(name) for name in archive.namelist()} == small


def test_uploads_ask_before_replacing_and_can_be_retried_and_cancelled(
    page, rest, bucket, tmp_path, console_errors
):
    rest("PUT", f"buckets/{bucket}/objects/a", data=b"old")
    (tmp_path / "a").write_bytes(b"new")
    (tmp_path / "b").write_bytes(bytes(17 << 20))
    page.goto(f"/ui/buckets/{bucket}/")
    page.set_input_files("#pick-files", tmp_path / "a")
    sees(page, "1 already in the bucket")
    page.route("**/objects/a", lambda route: route.fulfill(status=507), times=1)
    press(page, "Replace existing")
    press(page, "Retry failed")
    sees(page, "Uploaded 1 of 1")
    assert rest("GET", f"buckets/{bucket}/objects/a").content == b"new"
    page.route("**/parts/2", lambda route: None)
    with page.expect_request("**/parts/2"):
        page.set_input_files("#pick-files", tmp_path / "b")
    with page.expect_response(lambda response: response.request.method == "DELETE") as aborted:
        press(page, "Cancel all")
    assert aborted.value.status == 204
    sees(page, "1 cancelled")
    console_errors[:] = [one for one in console_errors if "with a status of" not in str(one)]


def test_an_object_is_previewed_restored_undeleted_and_shared(page, rest, bucket):
    rest("PUT", f"buckets/{bucket}/versioning", json={"enabled": True})
    for text in ("first draft", "second draft"):
        rest(
            "PUT",
            f"buckets/{bucket}/objects/a.txt",
            data=text,
            headers={"Content-Type": "text/plain"},
        )
    page.goto(f"/ui/buckets/{bucket}/")
    page.get_by_label("Select all").check()
    press(page, "Delete")
    press(page, "Undo delete")
    press(page, "a.txt", "link")
    sees(page, "second draft")
    page.get_by_role("button", name="Restore").last.click()
    sees(page, "first draft")
    with page.expect_response(lambda response: response.request.method == "POST") as verified:
        press(page, "Verify now")
    assert verified.value.ok
    press(page, "Create link")
    link = page.get_by_label("Share link").input_value()
    assert_accessible(page)
    page.goto("about:blank")
    page.context.clear_cookies()
    page.route("**/favicon.ico", lambda route: route.fulfill(status=204))
    assert page.goto(link).text() == "first draft"


def test_an_svg_is_shown_but_never_opened_as_a_page(page, rest, bucket):
    svg = '<svg xmlns="http://www.w3.org/2000/svg" width="9" height="9"><script>{}</script></svg>'
    rest("PUT", f"buckets/{bucket}/objects/a.svg", data=svg.format("localStorage.ran = 1"))
    page.goto(f"/ui/buckets/{bucket}/object/?key=a.svg")
    expect(page.get_by_alt_text("Preview of")).to_have_js_property("naturalWidth", 9)
    with page.expect_download():
        press(page, "Download", "link")
    assert page.evaluate("localStorage.ran") is None
