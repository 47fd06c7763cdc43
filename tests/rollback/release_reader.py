"""Lets the code of a release read a log and the snapshots that the current code has written."""

import asyncio
import json
from pathlib import Path

from mcs.adapters.archive.writer import open_archive
from mcs.adapters.process.clock import SystemClock
from mcs.events import codec
from mcs.log.snapshot_format import encode_snapshot
from mcs.projections.state import State
from mcs.query.audit.export import copy_log_to_archive
from tests.stored_log import StoredLog
from tests.support.releases import run_python

INSPECTOR = Path(__file__).with_name("inspect_as_release.py")
SNAPSHOT_COUNT = 20


def list_problems_of_release(release, messages, folder):
    """Return what a release cannot read or recompute in a complete log, or in its snapshots."""
    decisions = [each for each in messages if each.subject.startswith("mcs.dec.")]
    observations = [each for each in messages if not each.subject.startswith("mcs.dec.")]
    with open_archive(folder / "log", SystemClock()) as archive:
        asyncio.run(copy_log_to_archive(StoredLog(observations, decisions), archive))
    texts = [(each.subject, each.data.decode()) for each in messages]
    (folder / "messages.json").write_text(json.dumps(texts))
    (folder / "snapshots").mkdir()
    for sequence, data in take_snapshots(observations, decisions):
        (folder / "snapshots" / str(sequence)).write_bytes(data)
    done = run_python(release, INSPECTOR, folder)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def take_snapshots(observations, decisions):
    """Yield snapshots from all parts of a log, each with the sequence of its last decision."""
    state = State()
    due = interval = len(decisions) // SNAPSHOT_COUNT + 1
    for stored in decisions:
        frame, _ = codec.decode_decision(stored.subject, stored.data)
        for seen in observations[state.observed.sequence : frame.based_on]:
            state.observe(seen.sequence, seen.subject, seen.time_ns, seen.data)
        if frame.index == 0 and state.decided.sequence >= due:
            due += interval
            yield state.decided.sequence, encode_snapshot(state, {}, 0.0)
        state.fold_decision_frame(stored.sequence, stored.subject, stored.data, frame)
