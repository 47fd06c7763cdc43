"""Tests for the guards and the fallbacks of the transfer of probe outputs."""

from types import SimpleNamespace

import msgspec
import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.agent.peers.probe_outputs import MAX_EVENTS, ProbeOutputFetcher, ProbeOutputResponder
from mcs.errors import NoAnswer
from mcs.events.observations import KubernetesEvent
from mcs.kubernetes.ownership import DelegateOwner
from mcs.projections.placement import Placement
from tests.support.members import running
from tools.polling import eventually

FAILED = KubernetesEvent(reason="Unhealthy", message="Readiness probe failed", warning=True)
PLACEMENT = Placement(id="u.1", uid="u", attempt=1, source="c1", target="c2")


async def fetch(ask):
    """Return the messages that a source records for `FAILED` if its target responds with `ask`."""
    fetcher, recorded = ProbeOutputFetcher(SimpleNamespace(ask=ask), SystemClock()), []
    async with running(fetcher):
        fetcher.complete(PLACEMENT, FAILED, lambda event: recorded.append(event.message))
        return await eventually(lambda: recorded)


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ("c1", ["one", "two"]),
        (
            "c3",
            ["Readiness probe failed (output omitted: the agent of cluster c2 no longer has it)"],
        ),
    ],
)
async def test_only_the_source_of_a_delegate_gets_the_output_of_its_probes(source, expected):
    responder = ProbeOutputResponder()
    for output in "one", "two", "one":
        responder.remember(DelegateOwner("c1", "u.1"), FAILED, output)

    assert (
        await fetch(lambda _c, _t, payload: responder.handle_request(source, payload)) == expected
    )


@pytest.mark.parametrize("response", [None, b"junk", msgspec.msgpack.encode([])])
async def test_an_event_says_why_its_output_is_missing_if_the_target_is_old_or_faulty(response):
    async def ask(*_):
        if response is None:
            raise NoAnswer("no responders")
        return response

    [message] = await fetch(ask)

    assert message.startswith("Readiness probe failed (output omitted: ")
    assert "needs an upgrade" in message


def test_a_target_that_reports_many_failures_cannot_fill_the_memory_of_a_source():
    fetcher, recorded = ProbeOutputFetcher(None, SystemClock()), []

    for _ in range(MAX_EVENTS + 1):
        fetcher.complete(PLACEMENT, FAILED, recorded.append)

    assert [event.message for event in recorded] == [
        "Readiness probe failed (output omitted: too many probes are failing)"
    ]
