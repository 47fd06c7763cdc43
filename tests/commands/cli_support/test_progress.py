"""Progress is a bar on a terminal and periodic lines otherwise. Short work prints nothing."""

import io

import pytest

from mcs.commands.cli_support import progress
from mcs.commands.cli_support.progress import InstallProgressDisplay, ProgressDisplay


class Terminal(io.StringIO):
    def isatty(self):
        return True


@pytest.fixture
def clock(monkeypatch):
    """Replace the monotonic clock with a value that the test sets."""
    now = [100.0]
    monkeypatch.setattr(progress.time, "monotonic", lambda: now[0])
    return now


def test_a_short_operation_prints_no_progress(clock, capsys):
    with ProgressDisplay("messages") as display:
        for done in range(10):
            clock[0] += 0.1
            display.show("OBSERVATIONS", done, 9)

    assert capsys.readouterr() == ("", "")


def test_a_long_operation_prints_its_rate_every_five_seconds(clock, capsys):
    with ProgressDisplay("messages") as display:
        for done in range(0, 30_000, 1000):
            display.show("OBSERVATIONS", done, 30_000)
            clock[0] += 0.5

    out, errors = capsys.readouterr()
    assert out == ""
    assert errors.splitlines() == [
        "OBSERVATIONS: 10,000 of 30,000 messages, 2,000/s, 10s left",
        "OBSERVATIONS: 20,000 of 30,000 messages, 2,000/s, 5s left",
    ]


def test_the_progress_rate_is_measured_separately_for_each_step(clock, capsys):
    with ProgressDisplay("messages") as display:
        display.show("OBSERVATIONS", 0, 10)
        clock[0] += 4
        display.show("DECISIONS", 0, 100)
        clock[0] += 5
        display.show("DECISIONS", 0, 100)
        clock[0] += 5
        display.show("DECISIONS", 20, 100)

    assert capsys.readouterr().err.splitlines() == [
        "DECISIONS: 0 of 100 messages, 0/s",
        "DECISIONS: 20 of 100 messages, 2/s, 40s left",
    ]


def test_a_terminal_shows_a_progress_bar(monkeypatch):
    screen = Terminal()
    monkeypatch.setattr(progress.sys, "stderr", screen)
    with ProgressDisplay("messages") as display:
        display.show("OBSERVATIONS", 5, 10)
        display.show("OBSERVATIONS", 10, 10)
        display.show("DECISIONS", 3, 3)

    assert "OBSERVATIONS" in screen.getvalue() and "10/10" in screen.getvalue()
    assert "3/3" in screen.getvalue()


def test_the_progress_bar_is_hidden_until_the_configured_delay_has_passed(clock, monkeypatch):
    screen = Terminal()
    monkeypatch.setattr(progress.sys, "stderr", screen)
    with ProgressDisplay("messages", delay_s=1.0) as display:
        display.show("folding", 5, 10)
        before = screen.getvalue()
        clock[0] += 2
        display.show("folding", 8, 10)

    assert before == ""
    assert "8/10" in screen.getvalue()


def test_the_install_progress_display_prints_each_completed_step(clock, capsys):
    with InstallProgressDisplay() as steps:
        steps.waiting("c1", "0 of 1 pods are ready")
        steps.done("mcs runs in c1\x1b[2J")

    assert capsys.readouterr() == ("", "✓ mcs runs in c1�[2J\n")


def test_the_install_progress_display_prints_each_reason_for_a_long_wait_only_once(clock, capsys):
    with InstallProgressDisplay() as steps:
        for _ in range(10):
            clock[0] += 2
            steps.waiting("c1", "0 of 1 pods are ready")
        clock[0] += 5
        steps.waiting("c1", "the image cannot be pulled")

    assert capsys.readouterr().err.splitlines() == [
        "… c1: 0 of 1 pods are ready",
        "… c1: the image cannot be pulled",
    ]
