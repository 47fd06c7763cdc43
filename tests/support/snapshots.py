"""Changes the header of a snapshot without invalidating its checksum."""

import msgspec

from mcs.log import snapshot_format
from mcs.log.snapshot_format import SnapshotHeader


def forged(packed, **changes):
    """Return the snapshot with modified header fields and a matching checksum."""
    line, _, body = packed.partition(b" ")[2].partition(b"\n")
    head = msgspec.structs.replace(msgspec.json.decode(line, type=SnapshotHeader), **changes)
    rest = msgspec.json.encode(head) + b"\n" + body
    return snapshot_format._compute_checksum(rest) + b" " + rest
