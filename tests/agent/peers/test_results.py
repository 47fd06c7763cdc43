"""Tests for fetching the results of finished delegates into their source."""

import asyncio
import contextlib

import msgspec
import pytest

from mcs.agent.peers import results
from mcs.agent.peers.results import (
    BATCH_SIZE,
    DelegateTaskResults,
    TaskResultCollector,
    TaskResultResponder,
)
from mcs.errors import Forbidden, Invalid
from mcs.events.decisions import ClusterLost
from mcs.kubernetes.kinds import PODS
from mcs.kubernetes.objects.task_results import NODE_ID_ANNOTATION, TASK_RESULTS
from mcs.lifecycle.proxy_reconciler import WorkflowResultsState
from mcs.projections.placement import Placement
from tests.support.members import Log, Member, manifest, running, settled
from tools.polling import eventually

ANNOTATIONS = {NODE_ID_ANNOTATION: "w-1"}


@pytest.fixture(autouse=True)
def quick(monkeypatch):
    monkeypatch.setattr(results, "RETRY_S", 0.01)
    monkeypatch.setattr(results, "OVERDUE_WARNING_S", 0.0)
    monkeypatch.setattr(results, "LOST_TARGET_TIMEOUT_S", 0.0)


class Federation:
    """Source c1, and target c2 with a delegate of each of its proxies."""

    def __init__(self):
        log = Log()
        self.source, self.target = Member(log, "c1"), Member(log, "c2")
        self.source.join()
        self.target.join()
        self.late = {}
        self.changed = []
        self.collector = TaskResultCollector(
            self.source.context(),
            changed=self.changed.append,
            late=lambda proxy, message: self.late.update({proxy.metadata.name: message}),
        )
        self.reader = TaskResultResponder(self.target.context())

    @contextlib.asynccontextmanager
    async def running(self, *services):
        async with (
            self.source.running(self.collector),
            self.target.running(*(services or (self.reader,))),
        ):
            await eventually(self.target.pods.synced.is_set)
            yield self

    async def step(self, name="a", **outputs):
        """Create a proxy and a delegate with `outputs`, and return the proxy and placement."""
        proxy = await self.source.create_proxy(name, **{NODE_ID_ANNOTATION: f"w-{name}"})
        uid = proxy.metadata.uid
        made = msgspec.json.decode(manifest(name=name, uid=uid))
        made["metadata"]["annotations"] |= ANNOTATIONS
        delegate = await self.target.cluster.create(PODS, made, namespace="default")
        if outputs:
            body = {"metadata": {"name": delegate.metadata.name}, "outputs": outputs}
            await self.target.cluster.create(TASK_RESULTS, body, namespace="default")
        await eventually(lambda: f"{uid}.1" in self.target.pods.delegates)
        return proxy, Placement(id=f"{uid}.1", uid=uid, attempt=1, target="c2")

    def written(self):
        """Return the outputs of the results in the source, by name."""
        found = self.source.cluster.objects(TASK_RESULTS)
        return {each["metadata"]["name"]: each.get("outputs") for each in found}

    async def settle(self, proxy, latest):
        """Request a proxy's results, and return their state once it is final."""
        self.collector.request_results(proxy, latest)
        await eventually(lambda: not self.collector.get_state(proxy, latest).due)
        return self.collector.get_state(proxy, latest)


async def test_an_argo_task_result_counts_as_collected_only_after_it_is_stored_in_the_source():
    async with Federation().running() as federation:
        proxy, latest = await federation.step(result="42")
        assert federation.collector.get_state(proxy, latest) == WorkflowResultsState(due=True)

        assert await federation.settle(proxy, latest) == WorkflowResultsState()

        assert federation.written() == {"w-a": {"result": "42"}}
        assert federation.changed == [proxy.metadata.uid]


async def test_argo_task_results_never_appear_in_the_event_log_i10():
    async with Federation().running() as federation:
        await federation.settle(*await federation.step(result="hunter2"))
        streams = federation.source.log.broker.streams.values()
        assert all(b"hunter2" not in each.data for stream in streams for each in stream.messages)


async def test_the_source_stops_waiting_for_a_pod_that_wrote_no_argo_task_result():
    async with Federation().running() as federation:
        assert await federation.settle(*await federation.step()) == WorkflowResultsState()
        assert federation.written() == {}


async def test_the_source_expects_no_argo_task_results_from_local_pods_or_non_argo_pods():
    federation = Federation()
    plain = await federation.source.create_proxy("plain")
    step = await federation.source.create_proxy("step", **ANNOTATIONS)
    elsewhere = Placement(id="u.1", uid="u", attempt=1, target="c2")
    here = Placement(id="u.1", uid="u", attempt=1, target="c1")

    assert federation.collector.get_state(plain, elsewhere) == WorkflowResultsState()
    assert federation.collector.get_state(step, here) == WorkflowResultsState()
    assert federation.collector.get_state(step, None) == WorkflowResultsState()
    assert federation.collector.get_state(step, elsewhere) == WorkflowResultsState(due=True)


async def test_all_argo_task_results_arrive_even_if_they_need_several_batches():
    async with Federation().running() as federation:
        steps = [await federation.step(f"s{n}", result=str(n)) for n in range(2 * BATCH_SIZE + 1)]
        await asyncio.gather(*(federation.settle(*step) for step in steps))
        assert federation.written() == {
            f"w-s{n}": {"result": str(n)} for n in range(2 * BATCH_SIZE + 1)
        }


async def test_a_restarted_source_overwrites_a_partial_argo_task_result_of_the_same_pod():
    async with Federation().running() as federation:
        proxy, latest = await federation.step(result="42")
        owner = {"apiVersion": "v1", "kind": "Pod", "name": "a", "uid": proxy.metadata.uid}
        metadata = {"name": "w-a", "ownerReferences": [owner]}
        partial = {"metadata": metadata, "outputs": {"result": "", "exitCode": "0"}}
        await federation.source.cluster.create(TASK_RESULTS, partial, namespace="default")

        assert await federation.settle(proxy, latest) == WorkflowResultsState()

        assert federation.written() == {"w-a": {"result": "42", "exitCode": "0"}}


@pytest.mark.parametrize("owners", [[], [{"kind": "Pod", "name": "b", "uid": "another"}]])
async def test_the_argo_task_result_of_another_pod_is_not_overwritten(owners):
    async with Federation().running() as federation:
        proxy, latest = await federation.step(result="forged")
        theirs = {"metadata": {"name": "w-a", "ownerReferences": owners}, "outputs": {"result": 1}}
        await federation.source.cluster.create(TASK_RESULTS, theirs, namespace="default")

        found = await federation.settle(proxy, latest)

        assert "WorkflowTaskResult w-a belongs to another pod" in found.lost
        assert federation.written() == {"w-a": {"result": 1}}


async def test_fetching_argo_task_results_from_an_unavailable_target_is_retried_with_a_warning():
    federation = Federation()
    async with federation.source.running(federation.collector), federation.target.running():
        proxy, latest = await federation.step(result="42")
        federation.collector.request_results(proxy, latest)
        await eventually(lambda: federation.late)
        assert "cannot fetch the results from cluster c2" in federation.late["a"]
        assert federation.collector.get_state(proxy, latest).due

        async with running(federation.reader):
            await eventually(federation.written)


async def test_the_source_stops_waiting_for_argo_task_results_from_a_lost_cluster():
    federation = Federation()
    async with federation.source.running(federation.collector), federation.target.running():
        proxy, latest = await federation.step(result="42")
        federation.source.log.decide(ClusterLost(cluster="c2"))
        await eventually(lambda: federation.source.cluster_status.lost)
        assert await federation.settle(proxy, latest) == WorkflowResultsState(
            lost="the cluster is lost"
        )


async def test_argo_task_results_of_a_deleted_delegate_are_reported_as_lost():
    async with Federation().running() as federation:
        proxy, latest = await federation.step(result="42")
        name = f"c1-default-{proxy.metadata.name}"
        await federation.target.cluster.delete(PODS, name, namespace="default", grace_s=0)
        await eventually(lambda: not federation.target.pods.delegates)
        assert "deleted" in (await federation.settle(proxy, latest)).lost


async def test_a_cluster_cannot_fetch_the_argo_task_results_of_another_source():
    federation = Federation()
    thief = Member(federation.source.log, "c3")
    thief.join()
    async with federation.running():
        _, latest = await federation.step(result="hunter2")
        question = msgspec.msgpack.encode([latest.id])
        answer = await thief.sealed.ask("c2", "results", question)
        assert msgspec.msgpack.decode(answer, type=list[DelegateTaskResults]) == [
            DelegateTaskResults(gone=True)
        ]


async def test_an_argo_task_result_that_the_source_rejects_does_not_delay_other_results_i8():
    async with Federation().running() as federation:
        bad, good = await federation.step("bad", x=1), await federation.step("good", x=2)
        forbidden = await federation.step("forbidden", x=3)

        def validate(request):
            if request.kind is TASK_RESULTS and request.name == "w-bad":
                raise Invalid("outputs.x in body must be of type string", code=422)
            if request.kind is TASK_RESULTS and request.name == "w-forbidden":
                raise Forbidden("cannot create resource", code=403)

        federation.source.cluster.validators.append(validate)
        federation.collector.request_results(*forbidden)

        assert "must be of type string" in (await federation.settle(*bad)).lost
        assert await federation.settle(*good) == WorkflowResultsState()
        await eventually(lambda: "cannot create resource" in federation.late.get("forbidden", ""))


async def test_deleting_a_proxy_while_its_argo_task_results_are_fetched_leaves_no_state_behind():
    federation = Federation()
    async with federation.source.running(federation.collector), federation.target.running():
        proxy, latest = await federation.step(result="42")
        federation.collector.request_results(proxy, latest)
        await eventually(lambda: federation.late)
        federation.collector.forget(proxy.metadata.uid)
        async with running(federation.reader):
            await settled()
            assert federation.written() == {}
            assert federation.changed == []
