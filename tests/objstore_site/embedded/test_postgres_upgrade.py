"""A failed pg_upgrade is explained from its logs, which are deleted afterwards."""

import pytest

from objstore_site.embedded.postgres_upgrade import describe_failure

RESTORE_ERROR = (
    "pg_restore: error: could not execute query: ERROR:  no\nDETAIL:  why\n" + "x\n" * 30
)


@pytest.mark.parametrize(
    ("name", "text", "expected"),
    [
        (
            "pg_upgrade_dump_5.log",
            "pg_restore: creating\n" * 30 + RESTORE_ERROR,
            "no\nDETAIL:  why",
        ),
        ("pg_upgrade_server.log", "waiting\n" * 30 + "FATAL:  no space", "FATAL:  no space"),
    ],
)
def test_the_log_that_is_named_is_shown(tmp_path, name, text, expected):
    logs = tmp_path / "pg_upgrade_output.d/20260101T000000.000/log"
    logs.mkdir(parents=True)
    (logs / "pg_upgrade_dump_1.log").write_text("unrelated")
    (logs / name).write_text(text)

    shown = describe_failure(f'Consult the last few lines of "{logs / name}" for', tmp_path)

    assert expected in shown
    assert len(shown.splitlines()) == 12


def test_the_command_that_pg_restore_quotes_is_left_out(tmp_path):
    error = "pg_restore: error: could not execute query: ERROR:  no\nDETAIL:  why"

    assert describe_failure(f"{error}\nCommand was: \n-- For binary upgrade\n", tmp_path) == error


def test_a_failed_check_is_shown_as_it_was_printed(tmp_path):
    assert describe_failure("Checking\nfatal: wrong locale\n", tmp_path).endswith("wrong locale")
