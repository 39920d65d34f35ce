"""Buckets, uploads and objects in Chromium."""

import io
import random
import re
import select
import socket
import socketserver
import threading
import zipfile
from contextlib import suppress
from urllib.parse import urlsplit

import pytest
from playwright.sync_api import expect

from objstore_core.base.names import random_hex
from tests.objstore_api.dashboard.browser.support import TIMEOUT_MS, assert_accessible, press
from tests.support.images import image

pytestmark = pytest.mark.cluster


@pytest.fixture
def bucket(rest):
    name = f"bucket-{random_hex(8)}"
    rest("PUT", f"buckets/{name}")
    return name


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


@pytest.mark.extended
def test_uploads_ask_before_replacing_and_can_be_retried_and_cancelled(
    page, rest, bucket, tmp_path, console_errors
):
    rest("PUT", f"buckets/{bucket}/objects/a", data=b"old")
    (tmp_path / "a").write_bytes(b"new")
    (tmp_path / "b").write_bytes(bytes(17 << 20))
    # Playwright cannot intercept a shared worker, so this runs the queue in the page.
    page.add_init_script("delete window.SharedWorker")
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
    with page.context.expect_page():
        press(page, "Buckets", "link")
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
    sees(page, "share physical disks")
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


@pytest.fixture
def held_console(store):
    """The URL of a relay to the console, and an event without which it passes on no second part."""
    console, released = urlsplit(store.console()[0]), threading.Event()

    class Relay(socketserver.BaseRequestHandler):
        def handle(self):
            address = (console.hostname, console.port)
            with suppress(OSError), socket.create_connection(address) as upstream:
                peers = {self.request: upstream, upstream: self.request}
                while data := (source := select.select(list(peers), [], [])[0][0]).recv(1 << 20):
                    if b"/parts/2 HTTP" in data:
                        released.wait()
                    peers[source].sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Relay) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever).start()
        yield f"http://{console.hostname}:{server.server_address[1]}", released
        released.set()
        server.shutdown()


@pytest.mark.extended
def test_an_upload_continues_on_other_pages(page, rest, bucket, held_console, tmp_path):
    url, released = held_console
    content, questions = random.Random(2).randbytes(17 << 20), []
    (tmp_path / "film").write_bytes(content)
    page.on("dialog", lambda dialog: (questions.append(dialog.type), dialog.accept()))
    page.goto(f"{url}/ui/buckets/{bucket}/")
    page.set_input_files("#pick-files", tmp_path / "film")
    sees(page, re.compile(r"of 17.0 MiB · .*B/s · (.* left|waiting for the server)"))
    press(page, "Buckets", "link")
    page.wait_for_url("**/ui/buckets/")
    sees(page, "Uploaded 0 of 1")
    assert questions == []
    assert_accessible(page)
    with page.context.browser.new_context(storage_state=page.context.storage_state()) as restarted:
        later = restarted.new_page()
        later.goto(page.url, timeout=TIMEOUT_MS)
        sees(later, "The dashboard was closed during an upload")
    page.reload()
    released.set()
    sees(page, "Uploaded 1 of 1")
    assert hash(rest("GET", f"buckets/{bucket}/objects/film").content) == hash(content)
    press(page, "Dismiss")
    expect(page.get_by_label("Uploads", exact=True)).to_be_hidden()


def choose(page, name, action):
    page.wait_for_load_state()
    press(page, f"Actions for {name}")
    page.locator(":popover-open").get_by_text(action, exact=True).click()


@pytest.mark.extended
def test_a_folder_is_sorted_paged_searched_downloaded_and_emptied(page, rest, bucket):
    rest("PUT", f"buckets/{bucket}/objects/a", data=b"a")
    rest("PUT", f"buckets/{bucket}/objects/z.png", data=image("PNG"))
    copies = [{"bucket": bucket, "key": "a", "dest_key": f"log-{n:03}"} for n in range(101)]
    rest("POST", "batch", json={"operation": "copy", "operations": copies})
    page.goto(f"/ui/buckets/{bucket}/")
    names = page.locator(".entry")
    press(page, "Size", "link")
    expect(names.first).to_have_text("z.png")
    expect(names.locator("img")).to_have_js_property("naturalWidth", 96)
    press(page, "Next page", "link")
    expect(names).to_have_text(["log-001", "log-000", "a"])
    press(page, "Previous page", "link")
    expect(names.first).to_have_text("z.png")
    page.get_by_label("Search by file name").fill("10")
    page.keyboard.press("Enter")
    expect(names).to_have_text(["log-100", "log-010"])
    page.get_by_label("Select all").check()
    with page.expect_download() as download:
        press(page, "Download")
    assert zipfile.ZipFile(download.value.path()).namelist() == ["log-100", "log-010"]
    page.goto(f"/ui/buckets/{bucket}/empty/")
    assert_accessible(page)
    page.get_by_label("to confirm").fill(bucket)
    press(page, "Empty bucket")
    sees(page, "103 deleted.")


@pytest.mark.extended
def test_a_rows_menu_copies_edits_renames_and_deletes(page, rest, bucket):
    for name in ("my draft", "final"):
        rest("PUT", f"buckets/{bucket}/objects/{name}", data=name)
    page.context.grant_permissions(["clipboard-read", "clipboard-write"])
    page.emulate_media(color_scheme="dark")
    page.set_viewport_size({"width": 390, "height": 800})
    page.goto(f"/ui/buckets/{bucket}/")
    choose(page, "my draft", "Copy URL")
    assert page.evaluate("navigator.clipboard.readText()").endswith(f"/{bucket}/my%20draft")
    assert_accessible(page)
    press(page, "Edit metadata", "link")
    page.get_by_label("Metadata name").fill("Author")
    page.get_by_label("Metadata value").first.fill("Zoë")
    assert_accessible(page)
    press(page, "Save metadata")
    sees(page, "Zoë")
    press(page, bucket, "link")
    choose(page, "my draft", "Rename")
    page.get_by_label("Name", exact=True).fill("final")
    press(page, "Rename")
    sees(page, "would replace 1 existing object")
    assert_accessible(page)
    press(page, "Replace")
    sees(page, "Moved 1 object")
    assert rest("GET", f"buckets/{bucket}/objects/final").text == "my draft"
    choose(page, "final", "Delete")
    sees(page, "Delete 1 object (8 B)?")
    assert_accessible(page)
    press(page, "Delete permanently")
    sees(page, "Nothing here yet")


@pytest.mark.parametrize("browser", ["full"], indirect=True)
@pytest.mark.extended
def test_tables_json_and_pdf_are_previewed(page, rest, bucket):
    files = {"a.csv": "city;n\nLima;1\nCork;2\n", "a.json": '{"a":[1]}', "a.pdf": image("PDF")}
    for name, content in files.items():
        rest("PUT", f"buckets/{bucket}/objects/{name}", data=content)
    url = f"/ui/buckets/{bucket}/object/?key="
    page.goto(f"{url}a.csv")
    expect(page.get_by_role("cell")).to_have_text(["Lima", "1", "Cork", "2"])
    page.get_by_label("Select query").fill("SELECT city FROM S3Object WHERE n > 1")
    press(page, "Run query")
    expect(page.get_by_role("cell")).to_have_text(["Cork"])
    assert_accessible(page)
    page.goto(f"{url}a.json")
    sees(page, '"a": [')
    with page.expect_response("**/pdf/*") as shown:
        page.goto(f"{url}a.pdf")
    assert shown.value.headers["content-type"] == "application/pdf"
    expect(page.get_by_title("Preview of a.pdf")).to_be_visible()


def test_compliance_retention_is_confirmed_by_typing(page, rest):
    rest("PUT", "buckets/retained", json={"object_lock": True})
    rest("PUT", "buckets/retained/objects/a", data=b"a")
    page.goto("/ui/buckets/retained/object/?key=a")
    page.get_by_label("Retention", exact=True).select_option("COMPLIANCE")
    page.get_by_label("Until the end of").fill("2100-01-01")
    press(page, "Save retention")
    page.get_by_label("to confirm").fill("COMPLIANCE")
    assert_accessible(page)
    press(page, "Save retention")
    sees(page, "cannot be deleted before 2100-01-01")
