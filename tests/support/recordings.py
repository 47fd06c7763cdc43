"""Turns a test's log into a recording for what-if simulations."""

from mcs.log.points_in_time import parse_point_in_time, resolve_point_in_time
from mcs.log.positions import StreamPositions
from mcs.log.reader import fold
from mcs.planning.what_if.recorder import WhatIfRecorder
from mcs.planning.what_if.recording import WhatIfRecording
from mcs.projections.state import State
from tests.stored_log import StoredLog


async def record(world, at="") -> WhatIfRecording:
    """Create a recording of a log, from its first message or from the point in time `at`."""
    log, state = StoredLog.of(world), State()
    ends, begin_ms = await StreamPositions.from_log(log), world.observations[0][2] // 1_000_000
    if at:
        moment = await resolve_point_in_time(log, parse_point_in_time(at, 0.0), ends, 0.0)
        await fold(log, state, moment.ends)
        begin_ms = moment.time_ns // 1_000_000
    recorder = WhatIfRecorder(begin_ms)
    state.add_listener(recorder)
    await fold(log, state, ends)
    return recorder.build_recording(world.now_ns // 1_000_000)
