"""Stores the event logs of simulation runs, so that later versions must recompute their decisions.

`python -m tests.seeds.recorded_logs SCHEMA SEED` adds a log. Never replace a stored log.
"""

import lzma
import sys
from pathlib import Path

import msgspec

from mcs.ports import StoredMessage
from simulator.campaign import suppress_logging
from simulator.plan_generator import generate_plan
from simulator.runner import run
from tests.stored_log import StoredLog

FOLDER = Path(__file__).parent / "logs"


def record_log(schema, seed, folder=FOLDER):
    """Run a seed with the decision logic of a schema, and store the log in a new file."""
    with suppress_logging():
        result = run(generate_plan(seed).replace(schema=schema), keep_trace=True)
    assert not result.failure, result.failure
    with lzma.open(folder / f"schema-{schema}-seed-{seed}.msgpack.xz", "xb") as file:
        file.write(msgspec.msgpack.encode(result.log))


def read_log(path):
    """Return the log in a file that `record_log` has written."""
    messages = msgspec.msgpack.decode(lzma.decompress(path.read_bytes()), type=list[StoredMessage])
    return StoredLog(
        (each for each in messages if not each.subject.startswith("mcs.dec.")),
        (each for each in messages if each.subject.startswith("mcs.dec.")),
    )


if __name__ == "__main__":
    record_log(*map(int, sys.argv[1:]))
