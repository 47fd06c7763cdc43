"""A pod that is deleted without a grace period is not ready while its finalizer keeps it."""

import asyncio

import pytest

from mcs.kubernetes.kinds import PODS
from tests.support.stand_in_source import run_source, show


@pytest.mark.parametrize(
    ("grace_periods_s", "reason"), [([0], "Deleted"), ([30, 0], "Deleted"), ([30], None)]
)
async def test_only_a_forced_deletion_makes_a_pod_unready_at_once(grace_periods_s, reason):
    async with run_source() as source:
        proxy = await source.add_pod()
        await source.start_stand_in()

        for grace_s in grace_periods_s:
            await source.cluster.delete(PODS, "a", namespace="default", grace_s=grace_s)
            await asyncio.sleep(0.01)

        assert await show(proxy) == ("Running", "10.1.0.1", reason)
