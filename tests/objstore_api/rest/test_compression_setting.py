"""The setting for compression at rest."""

from objstore_core.base.config import override
from objstore_features.minio_config import variables
from storage_nodes.cluster import compression
from tests.support.in_process.logins import logged_in

PATH = "cluster/compression"


def test_only_an_operator_sees_and_changes_it(api, operator):
    api.get(PATH, expect=403)
    api.get(f"{PATH}/estimate", expect=403)
    api.put(PATH, {"enabled": True}, expect=403)
    for body in ({}, {"enabled": "perhaps"}):
        operator.put(PATH, body, expect=400)
    assert operator.get(PATH).json()["enabled"] is False

    for enabled in (True, False):
        assert operator.put(PATH, {"enabled": enabled}).json()["enabled"] is enabled


def test_a_variable_sets_it_and_refuses_a_change_that_the_next_start_would_undo(operator):
    given = variables.settings({"MINIO_COMPRESSION_ENABLE": "on"})
    assert given["OBJSTORE_CODING_COMPRESSION"].text == "on"
    for enabled in (True, False):
        with override(coding={"compression": enabled}):
            compression.apply_setting(actor="test")
            operator.put(PATH, {"enabled": not enabled}, expect=400)
        compression.apply_setting(actor="test")
        assert compression.is_enabled() is enabled


def test_the_dashboard_estimates_and_switches_it(operator):
    ui = logged_in(operator)
    page = ui.post("/ui/cluster/", {"do": "estimate-compression"}, follow=True)
    assert "would save about 0 B" in page.text
    for state, offered in (("on", "Turn off"), ("off", "Turn on")):
        page = ui.post("/ui/cluster/", {"do": "compression", "item": state}, follow=True)
        assert offered in page.text
        assert compression.is_enabled() is (state == "on")
