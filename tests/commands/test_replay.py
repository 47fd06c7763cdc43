"""`mcs replay --follow` shows a live view of an exported log on a terminal."""

import asyncio
import io

import pytest
from rich.console import Console

from mcs import cli
from mcs.commands.cli_support import output
from mcs.query.status.replay_view import ReplayView
from tests.adapters.archive.exports import export_to_folder
from tests.support.logs import WorldLog
from tests.support.playback_log import history


def play(tmp_path, *options):
    """Export a log of an hour, and play it back."""
    asyncio.run(export_to_folder(WorldLog(history()).broker, tmp_path / "log"))
    with pytest.raises(SystemExit) as end:
        cli.main(["replay", "--follow", "--log", str(tmp_path / "log"), *options])
    assert not end.value.code


@pytest.fixture
def terminal(monkeypatch):
    """The output to a terminal of 100 columns and 40 lines."""
    console = Console(
        file=io.StringIO(), width=100, height=40, force_terminal=True, color_system=None
    )
    monkeypatch.setattr(output, "SanitizingConsole", lambda **_: console)
    return console.file


def test_the_live_view_shows_clusters_pods_and_events(tmp_path, terminal, capsys, monkeypatch):
    pictures = []
    add_step = ReplayView.add_step

    def draw_each(self, step):
        add_step(self, step)
        if all(line.quiet for line in step.lines):
            return
        terminal.truncate(0)
        self.refresh()
        pictures.append(terminal.getvalue())

    monkeypatch.setattr(ReplayView, "add_step", draw_each)

    play(tmp_path, "--speed", "1e6")

    assert any("1 cpu free 0 pods" in each for each in pictures)
    assert any("800m free" in each and "placed" in each for each in pictures)
    assert any("c1 default/pod-u1   Running     →   c1" in each for each in pictures)
    assert "Succeeded" in pictures[-1]
    assert "1e+06x speed" in pictures[0]
    assert "decision 63 of 63, observation 72 of 73" in pictures[-1]
    assert capsys.readouterr().out.startswith("Played ")


def test_replay_prints_a_note_when_it_shortens_a_period_without_events(tmp_path, terminal, capsys):
    play(tmp_path, "--speed", "1e3", "--plain", "--since", "obs:8")

    text = terminal.getvalue()
    assert "… 1h without events, shortened" in text
    assert text.index("Running") < text.index("without events") < text.index("Succeeded")
    assert "Played" in capsys.readouterr().err


@pytest.mark.parametrize("option", ["-A", "-n=other", "--cluster=c1"])
def test_replay_has_the_filters_and_the_output_of_the_older_status_at(tmp_path, capsys, option):
    asyncio.run(export_to_folder(WorldLog(history()).broker, tmp_path / "log"))
    printed = []
    for command in "replay", "status":
        with pytest.raises(SystemExit) as end:
            cli.main([command, "--at=dec:5", option, "-o=json", "--log", str(tmp_path / "log")])
        assert not end.value.code
        printed.append(capsys.readouterr().out)

    assert printed[0] == printed[1]
