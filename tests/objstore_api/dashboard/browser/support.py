"""Helpers of the browser tests."""

from axe_playwright_python.sync_playwright import Axe

TIMEOUT_MS = 60_000
# A periodic refresh must not replace the elements that axe is looking at.
_HOLD_REFRESHES = """() => {
    window.holdRefresh = (event) => {
        if (event.detail.requestConfig.elt.matches("[hx-trigger*=every]")) event.preventDefault();
    };
    addEventListener("htmx:beforeSwap", holdRefresh);
}"""


def log_in(page, username, password):
    token = page.request.get("/api/v1/session").json()["csrf_token"]
    login = {"username": username, "password": password}
    response = page.request.post("/api/v1/session", data=login, headers={"X-CSRFToken": token})
    assert response.ok, response.text()


def assert_accessible(page):
    """axe-core finds nothing serious or critical."""
    page.wait_for_load_state()
    page.evaluate(_HOLD_REFRESHES)
    found = [
        (violation["id"], node["html"], node["failureSummary"])
        for violation in Axe().run(page).response["violations"]
        if violation["impact"] in ("serious", "critical")
        for node in violation["nodes"]
    ]
    page.evaluate("removeEventListener('htmx:beforeSwap', holdRefresh)")
    assert found == [], f"{page.url}: {found}"


def confirm(page):
    page.get_by_role("dialog").get_by_role("button", name="Confirm").click()


def press(scope, name, role="button"):
    scope.get_by_role(role, name=name, exact=True).click()
