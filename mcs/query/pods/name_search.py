"""Searches the log for the pod that a name on the command line refers to."""

from __future__ import annotations

from contextlib import aclosing, suppress

from mcs.errors import BadFrame
from mcs.events import codec, subjects
from mcs.log.reader import StreamPositions, read_chronologically
from mcs.names import PodKey
from mcs.query.pods.lookup import find_pod_uids_by_name
from mcs.query.pods.references import NameArgument
from mcs.query.reader import StateReader
from mcs.text.pod_names import PodNameIndex


async def search_pod(reader: StateReader, pod: NameArgument, cluster: str, at: str) -> PodKey:
    """Return the namespace and the name of the pod that a command-line argument refers to.

    The argument `pod/a` can be the pod `a` in the namespace `pod`, or in the current namespace. The
    first of these pods that appears in the log up to the time `at` is returned.

    Raises:
        NotInLog: There is no such pod. The message suggests similar names.
    """
    names = PodNameIndex()
    names.record_state(await reader.load_initial_state())
    # Each cluster reports the names of its elected pods on one NATS subject, the proxy subject. To
    # save time, the loop below skips the messages on all other subjects.
    ends = StreamPositions(0, (await reader.locate_point_in_time(at)).ends.observations)
    async with aclosing(read_chronologically(reader.log, ends)) as messages:
        async for stored in messages:
            if stored.subject.endswith(f".{subjects.PROXY}"):
                with suppress(BadFrame):
                    frame, _ = codec.decode_observation(stored.subject, stored.data)
                    for event in frame.events:
                        names.record_event(event, frame.cluster)
    found = names.proxies[find_pod_uids_by_name(names, pod, cluster, at)[0]]
    return PodKey(found.namespace, found.name)
