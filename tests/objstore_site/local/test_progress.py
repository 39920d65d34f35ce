"""A long step of a start says what it is doing."""

from itertools import count
from unittest.mock import Mock

from objstore_site.local import preparing
from objstore_site.startup import channel
from objstore_site.supervision.terminal import Terminal
from objstore_site.system.exit_codes import ExitCode


def test_the_latest_progress_is_shown_every_few_seconds(monkeypatch, capsys):
    answer = channel.Failure(ExitCode.FAILED, "the end")

    def child(_, end):
        with channel.connect(end.dup()) as runner:
            for number in range(1, 9):
                runner.send(channel.Progress(f"part {number}"))
            runner.send(answer)
        return Mock()

    monkeypatch.setattr(preparing, "_REPORT_EVERY_S", 3)
    monkeypatch.setattr(preparing, "monotonic", count().__next__)
    preparation = preparing.Preparation(Mock(preparing=child), Terminal())

    assert preparation.wait("recovering", lambda: None) == answer
    preparation.close()

    lines = [line.partition("still ")[2] for line in capsys.readouterr().out.splitlines()]
    assert lines == ["recovering after 5 s: part 4", "recovering after 10 s: part 8"]
