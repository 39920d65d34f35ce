"""Chromium against one live store. A test fails if its page logs an error."""

import json
import os
import shutil

import pytest
from playwright.sync_api import expect, sync_playwright

from tests.objstore_api.dashboard.browser.support import TIMEOUT_MS, log_in
from tests.support.local_store import SMALL, running_store


@pytest.fixture(scope="session")
def chromium():
    if path := shutil.which("chromium") or shutil.which("chromium-browser"):
        return path
    stop = pytest.fail if os.environ.get("REQUIRE_BROWSER") else pytest.skip
    return stop("The dashboard's browser tests need Chromium (Debian: apt install chromium).")


@pytest.fixture(scope="package")
def store(chromium):
    settings = {name: value for name, value in SMALL.items() if "_CODING_" not in name}
    with running_store(settings) as running:
        yield running


@pytest.fixture(scope="package")
def rest(store):
    """`rest("PUT", "buckets/a", json=...)` as the operator; the request must succeed."""
    url, session = store.console()

    def send(method, path, **options):
        response = session.request(method, f"{url}/api/v1/{path}", **options)
        assert response.ok, response.text
        return response

    return send


# Playwright keeps an event loop running in this thread, which other modules must not see.
@pytest.fixture(scope="module")
def browser(request, chromium):
    """The headless shell needs half the CPU. It has no PDF viewer, unlike the "full" browser."""
    if getattr(request, "param", "") != "full":
        chromium = shutil.which("chromium-headless-shell") or chromium
    expect.set_options(timeout=TIMEOUT_MS)
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=chromium, args=["--disable-gpu"])


@pytest.fixture(scope="package")
def admin_login(store):
    saved = json.loads((store.home / "credentials.json").read_text())
    return saved["admin_user"], saved["admin_password"]


@pytest.fixture
def console_errors():
    """A test that provokes errors clears this list."""
    errors = []
    yield errors
    assert errors == []


@pytest.fixture
def anonymous_page(store, browser, console_errors):
    with browser.new_context(base_url=store.console()[0]) as context:
        context.set_default_timeout(TIMEOUT_MS)
        context.on("console", lambda line: line.type == "error" and console_errors.append(line))
        context.on("weberror", lambda raised: console_errors.append(raised.error))
        yield context.new_page()


@pytest.fixture
def page(anonymous_page, admin_login):
    """The same page, logged in as the operator."""
    log_in(anonymous_page, *admin_login)
    return anonymous_page
