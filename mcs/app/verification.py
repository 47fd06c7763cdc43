"""Verifies a log in NATS, or every part of an export (`mcs verify`)."""

from __future__ import annotations

from typing import NamedTuple

from mcs.adapters.archive.reader import ExportedEventLog
from mcs.app.history import connect_history_parts
from mcs.app.log_source import LogSource
from mcs.events.checkpoints import Checkpoint
from mcs.ports import Stream
from mcs.query.audit.report import VerificationVerdict, get_verification_verdict
from mcs.query.audit.verification import VerificationResult
from mcs.query.history import History
from mcs.query.progress import ProgressCallback


class VerifiedParts(NamedTuple):
    """The results of verifying each part of a log.

    Attributes:
        earlier: The result for each part before a gap, by folder and oldest first.
        newest: The result for the part after the last gap, or for the whole log if it has no gap.
        has_gaps: Whether the log is an export with gaps.
    """

    earlier: dict[str, VerificationResult]
    newest: VerificationResult
    has_gaps: bool

    @property
    def has_differences(self) -> bool:
        """Whether any part has a difference."""
        return any(each.findings.differences for each in (*self.earlier.values(), self.newest))

    @property
    def verdict(self) -> VerificationVerdict:
        """The result for the whole log. An export with gaps is never clean."""
        if self.has_differences:
            return VerificationVerdict.DIFFERS
        if self.has_gaps:
            return VerificationVerdict.PARTIAL
        return get_verification_verdict(self.newest.findings)


async def verify_all_parts(
    source: LogSource, expect: str, on_progress: ProgressCallback
) -> VerifiedParts:
    """Verify every part of a log, and compare one of the parts with the checkpoint `expect`."""
    async with connect_history_parts(source, name="mcs verify", on_progress=on_progress) as parts:
        compared = await _find_part_with_checkpoint(parts, expect)
        results = [await part.verify(expect if part is compared else "") for part in parts]
    folders = [part.reader.export.folder if part.reader.export else "" for part in parts]
    log = parts[-1].reader.log
    return VerifiedParts(
        earlier=dict(zip(folders[:-1], results[:-1], strict=True)),
        newest=results[-1],
        has_gaps=isinstance(log, ExportedEventLog) and bool(log.manifest.gaps),
    )


async def _find_part_with_checkpoint(parts: list[History], expect: str) -> History:
    """Return the oldest part that reaches a checkpoint, or else the newest part."""
    if expect:
        checkpoint = Checkpoint.parse(expect)
        for part in parts[:-1]:
            streams = await part.streams()
            if (
                checkpoint.decided.sequence <= streams[Stream.DECISIONS].last
                and checkpoint.observed.sequence <= streams[Stream.OBSERVATIONS].last
            ):
                return part
    return parts[-1]
