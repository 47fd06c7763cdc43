"""Runs ``mcs demo``: a nats-server, a federation, the scenarios, and a summary."""

from __future__ import annotations

import asyncio
import logging
from pathlib import Path

import msgspec
from rich.console import Console

from mcs.demo.federation import DemoFederation, running_federation
from mcs.demo.folder import credentials_of, log_tail, new_run, serve_run, usable
from mcs.demo.scenarios import Scenario, fastest_s, scenarios
from mcs.demo.screen import LiveScreen, PlainScreen
from mcs.demo.summary import ScenarioResult, interrupted, summary, what_next
from mcs.errors import Unavailable
from mcs.text.rich_text import to_rich_text
from mcs.text.styled_text import build_text, command


class DemoSettings(msgspec.Struct, frozen=True, kw_only=True):
    """Options of ``mcs demo``."""

    folder: Path
    fresh: bool = False
    speed: float = 1.0
    plain: bool = False
    program: str = "mcs"  # how to call mcs, for the commands in the summary


async def demo(settings: DemoSettings, console: Console) -> list[ScenarioResult]:
    """Run the demo and print a summary; returns the results. If interrupted, it prints where the
    log is.

    Raises:
        BadSettings: there is no nats-server, or the directory cannot be used.
        Unavailable: something did not start, or the log accepts nothing any more.
    """
    run = new_run(settings.folder, fresh=settings.fresh)
    plain = settings.plain or not console.is_terminal
    try:
        with usable(run):
            _log_into(run / "mcs.log")
        async with serve_run(run) as url:
            console.print(f"nats-server at {url}, JetStream in [bold]{run}[/]", highlight=False)
            page = command(f"{settings.program} ui --demo-dir {settings.folder}")
            console.print(
                to_rich_text(build_text("Look at it in a browser: ", page)), soft_wrap=True
            )
            played = await _in_federation(run, url, settings, console, plain=plain)
    except asyncio.CancelledError:
        console.print(interrupted(settings.folder, settings.program), soft_wrap=True)
        raise
    console.print(summary(played, speed=settings.speed, charts=plain))
    console.print(what_next(played, settings.folder, settings.program), soft_wrap=True)
    return played


async def _in_federation(
    run: Path, url: str, settings: DemoSettings, console: Console, *, plain: bool
) -> list[ScenarioResult]:
    try:
        async with running_federation(url, credentials_of(run), settings.speed) as federation:
            screen = PlainScreen(console, federation) if plain else LiveScreen(console, federation)
            async with screen:
                return [
                    await _play(federation, scenario, screen)
                    for scenario in scenarios(federation.keys)
                ]
    except Unavailable as error:
        # Errors of the server, such as a full disk, are in its own log.
        raise Unavailable(f"{error}; the end of nats-server's log:\n{log_tail(run)}") from error


class _Quiet(logging.FileHandler):
    """A log file whose errors (a full disk) do not disturb the live view."""

    def handleError(self, record: logging.LogRecord) -> None:  # noqa: N802 (logging's name)
        """Ignore it."""


def _log_into(file: Path) -> None:
    """Write log records into a file, not over the live view."""
    logging.basicConfig(handlers=[_Quiet(file)], level=logging.INFO, force=True)


async def _play(
    federation: DemoFederation, scenario: Scenario, screen: LiveScreen | PlainScreen
) -> ScenarioResult:
    await federation.join(scenario.clusters)
    capacities = federation.capacities()
    fastest = fastest_s(scenario, capacities)
    screen.begin(scenario, fastest, capacities)
    outcomes = await federation.play(scenario)
    await federation.until(federation.settled, "all steps to be over")
    works = {
        work.name.removeprefix(f"{scenario.run}-"): work
        for work in federation.watcher.works.values()
        if work.run == scenario.run
    }
    played = ScenarioResult(
        scenario=scenario,
        fastest_s=fastest,
        capacities=capacities,
        outcomes=tuple(outcomes),
        works=tuple(works[step.name] for step in scenario.steps if step.name in works),
    )
    screen.end(played)
    return played


def run_demo(settings: DemoSettings, console: Console) -> list[ScenarioResult]:
    """Run ``demo`` in an event loop of its own."""
    return asyncio.run(demo(settings, console))
