"""Helpers of the browser tests."""

from axe_playwright_python.sync_playwright import Axe

TIMEOUT_MS = 60_000


def log_in(page, username, password):
    token = page.request.get("/api/v1/session").json()["csrf_token"]
    login = {"username": username, "password": password}
    response = page.request.post("/api/v1/session", data=login, headers={"X-CSRFToken": token})
    assert response.ok, response.text()


def assert_accessible(page):
    """axe-core finds nothing serious or critical."""
    found = [
        (violation["id"], node["html"], node["failureSummary"])
        for violation in Axe().run(page).response["violations"]
        if violation["impact"] in ("serious", "critical")
        for node in violation["nodes"]
    ]
    assert found == [], f"{page.url}: {found}"


def confirm(page):
    page.get_by_role("dialog").get_by_role("button", name="Confirm").click()


def freeze_and_check(page):
    """A live refresh must not replace the elements that axe is looking at."""
    page.wait_for_load_state()
    page.evaluate("addEventListener('htmx:beforeSwap', (event) => event.preventDefault())")
    assert_accessible(page)


def press(scope, name, role="button"):
    scope.get_by_role(role, name=name, exact=True).click()
