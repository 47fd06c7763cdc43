"""Progress bars and step-by-step progress reports on standard error."""

from __future__ import annotations

import signal
import sys
import time
from typing import Final, Self

import click
from rich.console import Console
from rich.progress import (
    BarColumn,
    MofNCompleteColumn,
    Progress,
    ProgressColumn,
    Task,
    TaskID,
    TextColumn,
    TimeRemainingColumn,
)
from rich.text import Text

from mcs.query.progress import QueryProgress
from mcs.text.styled_text import replace_control_characters

_LINE_INTERVAL_S: Final = 5.0


class ProgressDisplay:
    """A progress bar for a long operation whose steps run one after another.

    It shows a bar on a terminal, and otherwise prints a line every few seconds.

    Args:
        unit: The name of the items that are counted, such as "messages".
        delay_s: The time before anything is shown, so that short work prints nothing.
    """

    def __init__(self, unit: str, *, delay_s: float = 0.0) -> None:
        self._unit = unit
        self._starts_s = time.monotonic() + delay_s
        self._title = ""
        self._began_s = self._printed_s = time.monotonic()
        self._task: TaskID | None = None
        self._bar: Progress | None = None
        if sys.stderr.isatty():
            self._bar = Progress(
                TextColumn("{task.description}"),
                BarColumn(),
                MofNCompleteColumn(),
                _RateColumn(unit),
                TimeRemainingColumn(),
                console=Console(stderr=True),
            )

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """End the progress bar."""
        if self._bar is not None:
            self._bar.stop()

    def show(self, title: str, done: int, total: int) -> None:
        """Report that `done` of `total` items are complete in the step `title`."""
        now = time.monotonic()
        if title != self._title:
            self._title = title
            self._began_s = now
            self._printed_s = now
            self._task = None
        if now < self._starts_s:
            return
        if self._bar is not None and self._task is None:
            self._bar.start()
            self._task = self._bar.add_task(title, total=total)
        if self._bar is not None and self._task is not None:
            self._bar.update(self._task, completed=done, total=total)
        elif now - self._printed_s >= _LINE_INTERVAL_S:
            self._printed_s = now
            progress = QueryProgress(title, done, total, self._unit)
            click.echo(progress.describe(now - self._began_s), err=True)


class QueryProgressDisplay:
    """A progress callback for queries, which shows each step that takes longer than `delay_s`."""

    def __init__(self, *, delay_s: float = 1.0) -> None:
        self._delay_s = delay_s
        self._step = ""
        self._display: ProgressDisplay | None = None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __call__(self, progress: QueryProgress) -> None:
        """Update the progress bar with the latest progress of a query."""
        if self._display is None or progress.step != self._step:
            self.close()
            self._step = progress.step
            self._display = ProgressDisplay(progress.unit, delay_s=self._delay_s)
        self._display.show(progress.step, progress.done, progress.total)

    def close(self) -> None:
        """End the current progress bar, so that other output can follow."""
        if self._display is not None:
            self._display.close()
            self._display = None


class InstallProgressDisplay:
    """A display that prints each completed installation step and what is still pending.

    A terminal shows the conditions at once. Otherwise, a condition is printed only after five
    seconds without other output.
    """

    def __init__(self) -> None:
        self._console = Console(stderr=True, highlight=False)
        self._status = self._console.status("")
        self._waiting: dict[str, str] = {}
        self._printed = ""
        self._printed_s = time.monotonic()

    def __enter__(self) -> Self:
        if self._console.is_terminal:
            self._status.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._status.stop()

    def waiting(self, subject: str, text: str) -> None:
        """Show that `subject` is waiting for `text`, or remove the message if `text` is empty."""
        self._waiting[subject] = text
        if self._console.is_terminal:
            lines = [f"{name}: {each}" for name, each in self._waiting.items() if each]
            self._status.update(Text(replace_control_characters("\n".join(lines)), overflow="fold"))
        elif (
            text not in {"", self._printed}
            and time.monotonic() - self._printed_s >= _LINE_INTERVAL_S
        ):
            self._printed = text
            self._print("… ", f"{subject}: {text}")

    def done(self, text: str) -> None:
        """Print a completed step."""
        self._print("✓ ", text)

    def warn(self, text: str) -> None:
        """Print a warning about a problem that does not stop the work."""
        self._print("! ", text, "yellow")

    def confirm(self, question: str, *, unattended: bool) -> bool:
        """Return the user's answer to a question, or `unattended` if there is no terminal."""
        if not (self._console.is_terminal and sys.stdin.isatty()):
            return unattended
        self._status.stop()
        # The handler of asyncio only cancels a task, so Ctrl-C would not end the blocking prompt.
        handler = signal.signal(signal.SIGINT, signal.default_int_handler)
        try:
            return click.confirm(question, err=True)
        finally:
            signal.signal(signal.SIGINT, handler)
            self._status.start()

    def _print(self, mark: str, text: str, color: str = "green") -> None:
        self._printed_s = time.monotonic()
        self._console.print(
            Text.assemble((mark, color), replace_control_characters(text)), soft_wrap=True
        )


class _RateColumn(ProgressColumn):
    def __init__(self, unit: str) -> None:
        super().__init__()
        self._unit = unit

    def render(self, task: Task) -> Text:
        """Render the progress bar's current speed in items per second."""
        speed = task.finished_speed or task.speed
        return Text(f"{speed:,.0f} {self._unit}/s" if speed else "", style="magenta")
