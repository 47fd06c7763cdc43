"""An in-memory federation in which a test changes a running pod."""

import itertools

from mcs.events import codec
from mcs.events.decisions import DelegateUpdated
from mcs.kubernetes.kinds import PODS
from mcs.ports import Patch, Stream
from mcs.testing.kubelet import RUN_FOR
from tests.support.agent_federation import DELEGATE, Federation
from tests.support.members import KEYS
from tools.polling import eventually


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
