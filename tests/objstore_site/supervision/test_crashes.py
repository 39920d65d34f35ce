"""What the runner says about repeated crashes, and when its monitor is silent."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from objstore_core.base import notices
from objstore_core.base.config import config, override
from objstore_site.local import announcer
from objstore_site.supervision import crashes


@pytest.fixture
def runner(tmp_path, monkeypatch):
    made = SimpleNamespace(now=0, lines=[], sent=[], crashes=crashes.Crashes())
    for module in (announcer, crashes):
        monkeypatch.setattr(module, "monotonic", lambda: made.now)
    monkeypatch.setattr(announcer, "_start_sending", lambda some, home: made.sent.extend(some))
    terminal = SimpleNamespace(say=made.lines.append, last_step="cluster waiting for h2")
    made.announcer = announcer.Announcer(terminal, made.crashes)
    (tmp_path / "run").mkdir()
    with override(replace(config(), home=tmp_path)), made.announcer.channel, made.announcer._lines:
        yield made


@pytest.mark.parametrize(("name", "sent"), [("gateway", 0), ("dispatcher", 1)])
def test_repeated_crashes_are_one_line_and_their_end_another(runner, name, sent):
    for number in range(6):
        assert runner.crashes.note(name, "exit code 1") == (number < 3)
        runner.announcer.poll()
    assert name in notices.read(config().home)[notices.CRASHES].problem
    assert len(runner.sent) == sent

    runner.now += crashes.WITHIN_S
    runner.announcer.channel.send(b"From the monitor")
    runner.announcer.poll()

    assert [line.split()[0] for line in runner.lines] == ["Degraded", "From", "Resolved"]
    assert notices.read(config().home) == {}


def test_a_start_that_waits_is_sent_by_the_runner(runner):
    runner.now += announcer.SILENT_FOR_S + 1
    runner.announcer.poll()
    runner.announcer.poll()

    [problem] = runner.sent
    assert (problem.code, "waiting for h2" in problem.problem) == ("start-waiting", True)
