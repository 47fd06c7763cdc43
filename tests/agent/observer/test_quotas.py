"""Tests for reporting freed quota, so that rejected pods are retried early."""

from mcs.events.observations import DelegateRejected, ObjectObserved
from mcs.kubernetes.kinds import NAMESPACES, QUOTAS
from tests.agent.observer.observed_objects import ENABLED, Cluster
from tests.support.observer_target import TO_C1


class Limited(Cluster):
    """A target with one quota in namespace `ci`."""

    async def use(self, pods):
        await self.cluster.patch(
            QUOTAS, "q", {"status": {"used": {"pods": str(pods)}}}, namespace="ci"
        )

    def reject(self):
        rejected = DelegateRejected(
            placement="u1.1", namespace="ci", name="d", reason="QuotaExceeded", message="full"
        )
        self.log.observe("c2", TO_C1, rejected)

    def values(self):
        return [
            each.value
            for each in self.published("capacity", ObjectObserved)
            if each.kind == "ResourceQuota"
        ]

    async def later(self):
        await self.clock.advance(2)
        await self.settled()


async def test_freed_resource_quota_is_reported_only_if_the_quota_has_rejected_a_delegate():
    made = Limited()
    await made.cluster.create(NAMESPACES, {"metadata": {"name": "ci", "labels": ENABLED}})
    quota = {"metadata": {"name": "q"}, "spec": {"hard": {"pods": "5"}}}
    await made.cluster.create(QUOTAS, quota, namespace="ci")
    await made.use(5)
    async with made.running():
        await made.use(4)
        await made.use(5)
        await made.later()
        assert len(made.values()) == 1

        made.reject()
        await made.settled()
        await made.later()
        assert len(made.values()) == 1

        await made.use(4)
        await made.later()
        assert len(set(made.values())) == 2

        await made.use(3)
        await made.later()
        assert len(made.values()) == 2
