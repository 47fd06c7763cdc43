"""The work of ``mcs verify``: verify the log, and print each difference with its context."""

from __future__ import annotations

import time
from collections import deque
from contextlib import aclosing
from typing import Final

from mcs.adapters.archive.reader import FolderLog
from mcs.app.log_source import LogSource, open_log
from mcs.commands.output import Output, echo_json
from mcs.commands.progress import ProgressDisplay
from mcs.errors import BadFrame, LogLost
from mcs.events import codec
from mcs.events.checkpoints import Checkpoint
from mcs.log.reader import Ends, chronicle
from mcs.ports import EventLog, Stream
from mcs.query.audit.findings import CheckpointCheck, Difference, Findings, Flaw
from mcs.query.audit.report import EXIT_CODES, report, verdict_of, verdict_view
from mcs.query.audit.verify import earliest, verify
from mcs.text.log_lines import LogFormatter, LogLine

INCOMPLETE: Final = 4
"""The exit code for a log that misses messages, here an export that was interrupted."""
_LED_MOST: Final = 20  # observations printed before a difference
_DECISIONS_MOST: Final = 5  # decisions printed before a difference


async def verified(source: LogSource, *, expect: str, as_json: bool) -> int:
    """Verify a log, print the report, and return the exit code.

    Raises:
        BadSettings: ``expect`` is not a checkpoint.
        LogLost, Unavailable: the log cannot be read.
    """
    expected, began = Checkpoint.parse(expect) if expect else None, time.monotonic()
    async with open_log(source, name="mcs verify") as log:
        start = await earliest(log.snapshots, log)
        known = expected or (log.checkpoint if isinstance(log, FolderLog) else None)
        with ProgressDisplay("messages") as display:

            def progress(done: int, total: int, _: Findings) -> None:
                display.show("verifying", done, total)

            found = await verify(
                log, now_s=time.time(), expected=known, start=start, progress=progress
            )
        is_whole = not (isinstance(log, FolderLog) and log.manifest.missing)
        if not is_whole:  # agents had read decisions that were not exported, but are not lost
            found.differences = [each for each in found.differences if each.flaw is not Flaw.LOST]
        if expected is None and found.checkpoint_check is CheckpointCheck.AGREES:
            found.checkpoint_check = CheckpointCheck.MANIFEST
        seconds = time.monotonic() - began
        led = [await leading(log, each) for each in found.differences]
    if not is_whole and not found.differences:
        return INCOMPLETE  # "clean" would be wrong; the warning says what is missing
    exported = bool(source.folder)
    if as_json:
        echo_json(report(found, led, seconds=seconds, exported=exported))
    else:
        Output(highlight=False).print(verdict_view(found, led, seconds=seconds, exported=exported))
    return EXIT_CODES[verdict_of(found)]


async def leading(log: EventLog, difference: Difference) -> list[LogLine]:
    """The events before a difference: observations since the previous cycle, and the latest
    decisions about the same pods.
    """
    here = await Ends.of(log)
    until = max(difference.until, difference.since)
    if difference.stream is Stream.OBSERVATIONS:
        until = max(until, difference.sequence)
    before = difference.sequence - 1 if difference.stream is Stream.DECISIONS else here.decisions
    ends = Ends(min(here.decisions, before), min(here.observations, until))
    formatter, uids = LogFormatter(), _uids(difference)
    observed: deque[LogLine] = deque(maxlen=_LED_MOST)
    decided: deque[LogLine] = deque(maxlen=_DECISIONS_MOST)
    messages = chronicle(log, ends)
    try:
        async with aclosing(messages):
            async for stored in messages:
                for line in formatter.lines(stored):
                    if line.stream is Stream.OBSERVATIONS:
                        if difference.since < line.sequence <= until:
                            observed.append(line)
                    elif line.uid in uids or not (uids or line.quiet):
                        decided.append(line)
    except LogLost:
        pass  # missing messages are a difference of their own; keep what was read
    return sorted([*observed, *decided], key=lambda line: line.time_ns)


def _uids(difference: Difference) -> set[str]:
    """The pods in either version of a frame."""
    found: set[str] = set()
    for data in (difference.expected, difference.found):
        if data is None or difference.stream is not Stream.DECISIONS:
            continue
        try:
            frame, _ = codec.decode_decision(difference.subject, data)
        except BadFrame:
            continue
        found |= {uid for event in frame.events if (uid := getattr(event, "uid", ""))}
    return found
