"""Tests for propagating changes between a running proxy and its delegate."""

import itertools

from mcs.events import codec
from mcs.events.decisions import DelegateUpdated
from mcs.kubernetes.kinds import PODS
from mcs.ports import Patch, Stream
from mcs.testing.kubelet import RUN_FOR
from tests.agent.test_controllers import DELEGATE, Federation
from tests.support.members import KEYS, settled
from tools.polling import eventually

GATE = "example.com/ready"


class Changing(Federation):
    async def runs(self):
        """Submit a pod; returns once both pods are running."""
        await self.submit(**{RUN_FOR: "1000", "note": "0"})

        async def running():
            pods = await self.proxy(), await self.delegate()
            return all(pod is not None and pod.status.phase == "Running" for pod in pods)

        await eventually(running)

    async def edit(self, cluster, patch, **options):
        name = "a" if cluster is self.source else DELEGATE
        await cluster.patch(PODS, name, patch, namespace="default", type=Patch.STRATEGIC, **options)

    async def annotate(self, cluster, **annotations):
        await self.edit(cluster, {"metadata": {"annotations": annotations}})

    async def notes(self, read):
        pod = await read()
        annotations = pod.metadata.annotations or {}
        return {key: annotations[key] for key in annotations if not KEYS.is_mcs_key(key)}

    async def both_show(self, **wanted):
        async def shown():
            notes = [await self.notes(read) for read in (self.proxy, self.delegate)]
            return all(found.get(key) == wanted[key] for found in notes for key in wanted)

        await eventually(shown)

    def updates(self):
        frames = [
            codec.decode_decision(message.subject, message.data)[0]
            for message in self.broker.streams[Stream.DECISIONS].messages
        ]
        events = itertools.chain.from_iterable(frame.events for frame in frames)
        return [event for event in events if isinstance(event, DelegateUpdated)]


async def test_changes_to_a_running_proxy_reach_its_delegate():
    async with Changing().running() as world:
        await world.runs()
        await world.annotate(world.source, note="1", ready="yes")
        await world.edit(
            world.source, {"spec": {"containers": [{"name": "main", "image": "busybox:2"}]}}
        )
        await world.both_show(note="1", ready="yes")

        async def replaced():
            return (await world.delegate()).spec.containers[0].image == "busybox:2"

        await eventually(replaced)


async def test_delegate_annotations_are_copied_to_the_proxy_without_an_update_loop():
    async with Changing().running() as world:
        await world.runs()
        await world.annotate(world.target, address="10.0.0.7", note="the target's")
        await world.both_show(address="10.0.0.7", note="the target's")
        await settled()
        before = len(world.updates())
        await world.annotate(world.target, address="10.0.0.8")
        await world.both_show(address="10.0.0.8")
        await settled()

        assert len(world.updates()) == before


async def test_a_change_to_a_proxy_reaches_its_delegate_despite_restarts_of_both_agents():
    async with Changing().running() as world:
        await world.runs()
        await world.kill("c2")
        await world.annotate(world.source, note="1")
        await settled()
        await world.kill("c1")
        await world.annotate(world.source, note="2")
        world.start("c1")
        world.start("c2")

        await world.both_show(note="2")
