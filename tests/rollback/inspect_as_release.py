"""Prints everything in a folder that the running version of mcs does not fully understand.

A test runs this program with the code of a release. The folder holds an export in `log`, the same
messages in `messages.json`, and snapshots in `snapshots`.
"""

import json
import sys
from pathlib import Path

from click.testing import CliRunner

from mcs import cli
from mcs.errors import McsError
from mcs.events import codec
from mcs.log.snapshot_format import decode_snapshot


def list_unknown_fields(written, understood, path):
    """Yield the paths of the fields that decoding and encoding a value has dropped."""
    if isinstance(written, dict):
        # The reader resolves this reference to the constraints of another event.
        for key in written.keys() - {"same_as"}:
            if key in understood:
                yield from list_unknown_fields(written[key], understood[key], f"{path}.{key}")
            else:
                yield f"unknown field {written.get('type', path)}.{key}"
    elif isinstance(written, list):
        for item, known in zip(written, understood, strict=True):
            yield from list_unknown_fields(item, known, path)


def inspect_messages(path):
    for subject, text in json.loads(path.read_text()):
        is_decision = subject.startswith("mcs.dec.")
        decode = codec.decode_decision if is_decision else codec.decode_observation
        frame, unknown = decode(subject, text.encode())
        if unknown:
            yield from (f"unknown event {event.tag}" for event in unknown)
        else:
            yield from list_unknown_fields(json.loads(text), json.loads(codec.encode(frame)), "")


def inspect_snapshots(folder):
    for path in folder.iterdir():
        try:
            # This also compares the digest of the decoded state with the digest in the header.
            decode_snapshot(path.read_bytes())
        except McsError as error:
            yield f"snapshot {path.name}: {error}"


def verify_export(folder):
    result = CliRunner().invoke(cli.mcs_group, ["verify", "--log", str(folder)])
    if result.exit_code:
        yield f"mcs verify exits with code {result.exit_code}: {result.output or result.exception}"


if __name__ == "__main__":
    root = Path(sys.argv[1])
    problems = {
        *inspect_messages(root / "messages.json"),
        *inspect_snapshots(root / "snapshots"),
        *verify_export(root / "log"),
    }
    sys.stdout.write(json.dumps(sorted(problems)))
