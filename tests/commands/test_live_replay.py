"""``mcs replay --follow`` on a terminal: the live view of the demo, on an exported log."""

import io

import pytest
from rich.console import Console

from mcs.adapters.archive.writer import open_archive
from mcs.app.log_source import LogSource
from mcs.commands import live_replay
from mcs.query.audit.export import export
from tests.query.test_playback import history
from tests.support.clocks import LeapingClock
from tests.support.logs import WorldLog


async def exported(tmp_path):
    """A log of an hour in a folder."""
    with open_archive(tmp_path / "log", LeapingClock()) as archive:
        await export(WorldLog(history()).connection, archive, lambda _: None)
    return LogSource(url="", folder=str(tmp_path / "log"))


@pytest.fixture
def terminal(monkeypatch):
    """The output to a terminal of 100 columns and 40 lines."""
    console = Console(
        file=io.StringIO(), width=100, height=40, force_terminal=True, color_system=None
    )
    monkeypatch.setattr(live_replay, "Output", lambda **_: console)
    return console.file


async def test_the_live_view_shows_clusters_pods_and_events(
    tmp_path, terminal, capsys, monkeypatch
):
    pictures = []
    take = live_replay._Live.take

    def draw_each(self, beat):
        take(self, beat)
        if all(line.quiet for line in beat.lines):
            return
        terminal.truncate(0)
        self.refresh()
        pictures.append(terminal.getvalue())

    monkeypatch.setattr(live_replay._Live, "take", draw_each)

    await live_replay.play(await exported(tmp_path), speed=1e6)

    assert any("1000m free 0 pods" in each for each in pictures)
    assert any("800m free" in each and "placed" in each for each in pictures)
    assert any("c1 default/pod-u1   Running     →   c1" in each for each in pictures)
    assert "Succeeded" in pictures[-1]
    assert "1e+06x speed" in pictures[0]
    assert "decision 63 of 63, observation 72 of 73" in pictures[-1]
    assert capsys.readouterr().out.startswith("Played ")


async def test_a_shortened_pause_is_noted(tmp_path, terminal, capsys):
    await live_replay.play(await exported(tmp_path), speed=1e3, plain=True, since="obs:8")

    text = terminal.getvalue()
    assert "… 1h without events, shortened" in text
    assert text.index("Running") < text.index("without events") < text.index("Succeeded")
    assert "Played" in capsys.readouterr().err
