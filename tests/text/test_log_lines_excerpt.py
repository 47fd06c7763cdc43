"""`mcs log` prints the life of a remote pod as in an excerpt from the demo."""

import re
from pathlib import Path

from mcs.events import codec
from mcs.events.decisions import Insufficient, PodDeferred, PodPlaced
from mcs.events.frames import DecisionFrame, ObservationFrame
from mcs.events.observations import DelegateObserved, Phase, ProxyObserved
from mcs.ports import StoredMessage
from mcs.text.log_lines import LogFormatter, format_log_line
from mcs.text.styled_text import to_plain_text

EXCERPT = Path(__file__).with_name("log_excerpt.txt")
PLACE = re.compile(r"^(\d\d):(\d\d):(\d\d)\.(\d{3})  (?:obs|dec) (\d+) ", re.MULTILINE)
POD = {"uid": "u", "namespace": "default", "name": "elected-step-4"}
CPU = {"cpu": 200}
ROUTE = {"source": "cluster1", "target": "cluster2"}
FULL = {name: Insufficient(resource="cpu") for name in ("cluster1", "cluster2")}


def proxy(**fields):
    event = ProxyObserved(**POD, created="", digest="d1", requests=CPU, **fields)
    frame = ObservationFrame(cluster="cluster1", channel="proxy", events=(event,))
    return "mcs.obs.cluster1.proxy", frame


def delegate(phase, node="cluster2-n2"):
    name = "cluster1-default-elected-step-4"
    event = DelegateObserved(
        placement="u.1", namespace="default", name=name, uid="d", phase=phase, node=node
    )
    frame = ObservationFrame(cluster="cluster2", channel="delegate.cluster1", events=(event,))
    return "mcs.obs.cluster2.delegate.cluster1", frame


def decision(subject, event):
    chain = {"previous": "", "observations_digest": "", "state_digest": ""}
    return subject, DecisionFrame(term=1, cycle=1, based_on=1, events=(event,), **chain)


def story():
    """Return a pod that waits, is placed in another cluster, runs and ends."""
    placed = {"placement": "u.1", "delegate": "d", "digest": "d1", "node": "cluster2-n1"}
    return [
        proxy(),
        decision("mcs.dec._.cluster1", PodDeferred(**POD, source="cluster1", reasons=FULL)),
        decision("mcs.dec.cluster2.cluster1", PodPlaced(**POD, **ROUTE, **placed, requests=CPU)),
        delegate(Phase.PENDING, node=""),
        delegate(Phase.PENDING),
        delegate(Phase.RUNNING),
        delegate(Phase.SUCCEEDED),
        proxy(ended=True),
    ]


def test_the_log_excerpt_matches_the_output_of_mcs_log():
    excerpt = EXCERPT.read_text().splitlines()
    formatter, printed = LogFormatter(), []
    for line, (subject, frame) in zip(excerpt, story(), strict=True):
        *clock, sequence = map(int, PLACE.match(line).groups())
        hours, minutes, seconds, milliseconds = clock
        time_ns = ((hours * 60 + minutes) * 60 + seconds) * 10**9 + milliseconds * 10**6
        stored = StoredMessage(sequence, subject, time_ns, codec.encode(frame))
        printed += [
            to_plain_text(format_log_line(each)) for each in formatter.format_message(stored)
        ]

    assert printed == excerpt
