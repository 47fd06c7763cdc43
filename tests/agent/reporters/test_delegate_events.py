"""Tests for the batching and deduplication of Kubernetes Events about delegates."""

import asyncio
import contextlib
from types import SimpleNamespace

from mcs.agent.reporters.delegate_events import (
    BATCH_S,
    MAX_MESSAGES_PER_REASON,
    MAX_REASONS,
    DelegateEventReporter,
)
from mcs.events.observations import DelegateObserved, DelegateReported
from mcs.kubernetes.kinds import EVENTS
from mcs.runtime.informers.storage import StorageInformer
from tests.support.clocks import turns
from tests.support.members import KEYS, running
from tests.support.observer_target import TO_C1, Target
from tools.polling import eventually


class Reported(Target):
    """A target with its watch of Events."""

    def __init__(self):
        super().__init__()
        self.sealed = SimpleNamespace(answer=lambda *_: asyncio.Event().wait())
        self.storage = StorageInformer("c2", self.cluster, self.clock, KEYS)
        self.events = DelegateEventReporter(self)

    @contextlib.asynccontextmanager
    async def watching(self):
        async with self.running(), running(self.events):
            await turns()
            yield self

    async def event(
        self, pod, reason="Pulled", *, type="Normal", message="m", count=1, component="kubelet"
    ):
        manifest = {
            "metadata": {"generateName": "event-"},
            "involvedObject": {"kind": "Pod", "uid": pod.metadata.uid},
            "source": {"component": component},
        }
        manifest |= {"reason": reason, "type": type, "message": message, "count": count}
        await self.cluster.create(EVENTS, manifest, namespace="default")
        await turns()

    def reasons(self):
        """Return the Event reasons in each published observation."""
        return [[e.reason for e in told.events] for told in self.published(TO_C1, DelegateReported)]


async def test_kubernetes_events_of_type_normal_are_published_in_one_batch():
    async with Reported().watching() as target:
        pod = await target.delegate("d", "u1", nodeName="n1")
        for reason in "Pulled", "Created", "Started":
            await target.event(pod, reason)
        assert target.reasons() == []

        await target.clock.advance(BATCH_S)
        await eventually(target.reasons)

    assert target.reasons() == [["Pulled", "Created", "Started"]]


async def test_a_warning_event_is_published_without_delay_along_with_the_pods_earlier_events():
    async with Reported().watching() as target:
        pod = await target.delegate("d", "u1", nodeName="n1")
        await target.event(pod, "Pulling")
        await target.event(pod, "Failed", type="Warning")

        await eventually(target.reasons)
        assert target.reasons() == [["Pulling", "Failed"]]


async def test_old_kubernetes_events_and_events_of_non_delegate_pods_are_not_published():
    target = Reported()
    old = await target.delegate("old", "u1", nodeName="n1")
    other = await target.pod("other", nodeName="n1")
    await target.event(old, type="Warning")
    async with target.watching():
        await target.event(other, type="Warning")
        await target.clock.advance(BATCH_S)
        await target.settled()

    assert target.reasons() == []


async def test_a_repeated_kubernetes_event_is_published_again_when_its_count_has_doubled():
    async with Reported().watching() as target:
        pod = await target.delegate("d", "u1", nodeName="n1")
        for number in range(1, 41):
            await target.event(pod, "BackOff", type="Warning", count=number)
        await target.settled()

    counts = [told.events[0].count for told in target.published(TO_C1, DelegateReported)]
    assert counts == [1, 2, 4, 8, 16, 32]


async def test_kubernetes_events_with_too_many_different_messages_per_reason_are_throttled():
    async with Reported().watching() as target:
        pod = await target.delegate("d", "u1", nodeName="n1")
        for number in range(40):
            await target.event(pod, "Unhealthy", type="Warning", message=str(number))
        await target.settled()

    # The 16th and 32nd Events are published as repetitions.
    assert len(target.reasons()) == MAX_MESSAGES_PER_REASON + 2


async def test_the_last_events_of_a_delegate_that_is_gone_are_published():
    async with Reported().watching() as target:
        pod = await target.delegate("d", "u1", nodeName="n1")
        await target.event(pod, "Killing")
        await target.delete("d")
        await target.clock.advance(BATCH_S)
        await eventually(target.reasons)

    assert target.reasons() == [["Killing"]]


async def test_the_number_of_event_reasons_per_delegate_is_limited():
    async with Reported().watching() as target:
        pod = await target.delegate("d", "u1", nodeName="n1")
        for number in range(MAX_REASONS + 5):
            await target.event(pod, f"Strange{number}", type="Warning")
        await target.settled()

    assert len(target.reasons()) == MAX_REASONS


async def test_a_failed_mount_is_reported_as_the_delegates_problem_until_a_normal_event_follows():
    async with Reported().watching() as target:
        pod = await target.delegate("d", "u1", nodeName="n1")
        timeout = "no volume: timed out waiting for the condition"
        for message in timeout, "no x", timeout:
            await target.event(pod, "FailedMount", type="Warning", message=message)
        await target.event(pod, "FailedToRetrieveImagePullSecret", type="Warning")
        await target.event(pod, "Pulling")
        await target.clock.advance(BATCH_S)
        await target.settled()

    problems = [seen.problem for seen in target.published(TO_C1, DelegateObserved)]
    assert problems == ["", f"FailedMount: {timeout}", "FailedMount: no x", ""]
