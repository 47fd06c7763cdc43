"""A target cluster that runs an executor, and placements for that cluster."""

import contextlib

import msgspec

from mcs.agent.executor.executor import PlacementExecutor
from mcs.events.subjects import delegate_channel
from mcs.kubernetes.kinds import EVENTS, PODS
from mcs.log.placement_ledger import PlacementLedger
from tests.decisions import placements
from tests.support.members import Home, Log, Member

TO_C1 = delegate_channel("c1")


def placed(attempt=1, home=None, **fields):
    """Return a placement decision for the pod that the fake source `home` serves."""
    digest = (home or Home()).digest
    return msgspec.structs.replace(placements.placed(attempt), digest=digest, **fields)


class Target(Member):
    def __init__(self, log=None, cluster=None, connection=None, asker=None):
        super().__init__(log or Log(), "c2", cluster, connection)
        self.home = Home()
        asker = asker or self.home
        self.placements = PlacementLedger.for_target(self.connection, "c2")
        context = self.context(placements=self.placements, sealed=asker)
        self.executor = PlacementExecutor(context)
        self.creates = self.deletes = 0
        self.cluster.before = self._count

    async def _count(self, request):
        self.creates += request.verb == "create" and request.kind is PODS
        self.deletes += request.verb == "delete" and request.kind is PODS

    def decide(self, *events):
        return self.log.decide(*events, target="c2", source="c1")

    def published(self, *kinds):
        return [event for event in self.log.published("c2", TO_C1) if isinstance(event, kinds)]

    @contextlib.asynccontextmanager
    async def acting(self, *, opted_in=True):
        if opted_in:
            await self.opt_in()
        async with self.running(self.placements, self.executor):
            yield self


async def events(target):
    """Return the first Event in the target, or None."""
    return next(iter((await target.cluster.list(EVENTS)).items), None)
