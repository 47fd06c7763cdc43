"""The faulty connection to an API server fails requests before or after they are executed."""

import asyncio
from collections import Counter

import pytest

from mcs.errors import ClusterError, NotFound, Unreachable
from mcs.kubernetes.kinds import NAMESPACES, PODS
from mcs.testing.virtual_time import run_virtually
from tests.simulator.process_fixture import ProcessFixture


def test_injected_api_faults_fail_requests_either_before_or_after_they_take_effect():
    async def main():
        fixture, failed = ProcessFixture(), Counter()
        fixture.faults.api["c1"] = 60
        for number in range(80):
            try:
                await fixture.cluster.create(NAMESPACES, {"metadata": {"name": f"n{number}"}})
            except ClusterError as error:
                failed[type(error).__name__] += 1
        fixture.faults.clear()
        created = [each.metadata.name for each in (await fixture.cluster.list(NAMESPACES)).items]
        observed = [name for _, _, verb, name in fixture.observer.object_writes if verb == "create"]
        assert {"Busy", "Conflict", "Unreachable"} <= set(failed)
        assert fixture.faults.counts["api answer lost"] > 0
        assert len(observed) == len([name for name in created if name.startswith("n")])
        assert len(observed) == 80 - sum(failed.values()) + fixture.faults.counts["api answer lost"]

    run_virtually(main())


@pytest.mark.parametrize(("stored", "created"), [(False, 0), (True, 1)])
def test_an_injected_fault_fails_pod_creation_either_before_or_after_the_pod_is_stored(
    stored, created
):
    async def main():
        fixture = ProcessFixture()
        fixture.faults.no_pods["c1"] = stored
        pod = {
            "metadata": {"name": "a"},
            "spec": {"containers": [{"name": "main", "image": "busybox"}]},
        }
        with pytest.raises(Unreachable):
            await fixture.cluster.create(PODS, pod, namespace="default")
        assert len((await fixture.cluster.list(PODS)).items) == created

    run_virtually(main())


def test_a_late_write_takes_effect_after_its_request_has_timed_out():
    async def main():
        fixture, timed_out = ProcessFixture(), set()
        pod = {"metadata": {"name": "a"}, "spec": {"containers": [{"name": "c", "image": "i"}]}}
        await fixture.cluster.create(PODS, pod, namespace="default")
        fixture.faults.late_writes_s["c1"] = 100
        for key in "abcdefgh":
            try:
                patch = {"metadata": {"labels": {key: ""}}}
                await fixture.cluster.patch(PODS, "a", patch, namespace="default")
            except Unreachable:
                timed_out.add(key)

        assert timed_out
        assert timed_out.isdisjoint(fixture.api.objects(PODS)[0]["metadata"]["labels"])
        await asyncio.sleep(100)
        assert set(fixture.api.objects(PODS)[0]["metadata"]["labels"]) == set("abcdefgh")

    run_virtually(main())


def test_only_successful_api_writes_are_reported_to_the_invariant_checkers():
    async def main():
        fixture = ProcessFixture()
        with pytest.raises(NotFound):
            await fixture.cluster.delete(NAMESPACES, "nobody")
        await fixture.cluster.delete(NAMESPACES, "default")
        fixture.api.stop()
        with pytest.raises(Unreachable):
            await fixture.cluster.get(NAMESPACES, "default")
        assert fixture.observer.object_writes == [("p", "c1", "delete", "default")]

    run_virtually(main())
