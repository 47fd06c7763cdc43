"""The pod informer: roles, what is stored of pods, event handlers."""

import asyncio
import contextlib

import msgspec

from mcs.events.observations import PodObserved
from mcs.kubernetes.kinds import PODS, Container
from mcs.kubernetes.ownership import PodRole
from mcs.kubernetes.pods.tolerations import PROXY_TOLERATIONS
from mcs.runtime.counters import COUNTERS
from mcs.runtime.informers.pods import PodInformer
from mcs.testing.api_server.cluster import MemoryCluster
from tests.support.clocks import LeapingClock
from tests.support.members import KEYS
from tools.polling import eventually

CONTAINERS = [{"name": "main", "image": "busybox", "resources": {"requests": {"cpu": "200m"}}}]


def pod_manifest(name, *, labels=None, annotations=None, **spec):
    return {
        "metadata": {"name": name, "labels": labels or {}, "annotations": annotations or {}},
        "spec": {"containers": CONTAINERS} | spec,
    }


def proxy_manifest(name):
    return pod_manifest(name, schedulerName="mcs", tolerations=list(PROXY_TOLERATIONS))


def delegate_manifest(name, *, attempt="1", **spec):
    labels = {KEYS.proxy_uid_label: "proxy", KEYS.attempt_label: attempt, KEYS.source_label: "c1"}
    return pod_manifest(name, labels=labels, **spec)


class Bench:
    def __init__(self):
        self.clock = LeapingClock()
        self.cluster = MemoryCluster("c2", self.clock)
        self.virtual = set()
        self.pods = PodInformer(
            self.cluster, KEYS, self.clock, home="c1", virtual_nodes=self.virtual
        )
        self.changes = []
        self.pods.add_event_handler(self.record)
        self.used = []
        self.pods.add_usage_handler(lambda *change: self.used.append(change))

    def record(self, event):
        names = (pod and pod.metadata.name for pod in (event.before, event.after))
        self.changes.append((event.role, *names))

    @contextlib.asynccontextmanager
    async def running(self):
        task = asyncio.create_task(self.pods.run())
        try:
            await self.pods.synced.wait()
            yield self.pods
        finally:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)

    async def create(self, manifest):
        return await self.cluster.create(PODS, manifest, namespace="default")

    async def delete(self, name):
        await self.cluster.delete(PODS, name, namespace="default", grace_s=0)

    async def label(self, name, **labels):
        await self.cluster.patch(PODS, name, {"metadata": {"labels": labels}}, namespace="default")


async def test_pods_are_cached_in_a_separate_table_for_each_role():
    bench = Bench()
    bench.virtual.add("mcs-c3")
    proxy = await bench.create(proxy_manifest("proxy"))
    await bench.create(delegate_manifest("delegate"))
    foreign = await bench.create(pod_manifest("foreign", nodeName="mcs-c3"))
    other = await bench.create(pod_manifest("other", nodeName="n1"))
    async with bench.running() as pods:
        assert list(pods.proxies) == [proxy.metadata.uid]
        assert list(pods.delegates) == ["proxy.1"]
        assert list(pods.foreign) == [foreign.metadata.uid]
        assert list(pods.others) == [other.metadata.uid]


async def test_only_the_resource_usage_is_cached_for_pods_that_mcs_does_not_manage():
    bench = Bench()
    other = await bench.create(pod_manifest("other", nodeName="n1"))
    await bench.create(pod_manifest("unbound"))
    async with bench.running() as pods:
        used = PodObserved(
            uid=other.metadata.uid,
            namespace="default",
            name="other",
            node="n1",
            requests={"cpu": 200},
            is_permanent=True,
        )
        assert pods.others == {other.metadata.uid: used}

        await bench.label("other", x="y")
        await bench.delete("other")
        await eventually(lambda: not pods.others)
    assert bench.used[:2] == [(None, used), (used, used)]
    assert bench.used[-1] == (used, None)
    assert bench.changes == []


async def test_cached_pods_with_equal_resource_requests_share_one_requests_object():
    bench = Bench()
    for name in "ab":
        await bench.create(pod_manifest(name, nodeName="n1"))
    async with bench.running() as pods:
        one, two = pods.others.values()
        assert one.requests is two.requests


async def test_an_ordinary_pod_with_invalid_quantities_is_ignored(caplog):
    bench = Bench()
    pod = await bench.create(pod_manifest("a", nodeName="n1"))
    bad = msgspec.convert(
        [{"name": "c", "resources": {"requests": {"cpu": "?"}}}], tuple[Container]
    )
    async with bench.running() as pods:
        spec = msgspec.structs.replace(pod.spec, containers=bad)
        pods.update(msgspec.structs.replace(pod, spec=spec))

        assert pods.others == {}
    assert "pod default/a is ignored" in caplog.text


async def test_handlers_get_the_pod_before_and_after_each_change():
    bench = Bench()
    async with bench.running():
        await bench.create(proxy_manifest("a"))
        await bench.label("a", x="y")
        await bench.delete("a")
        await eventually(lambda: bench.changes and bench.changes[-1][2] is None)

    assert bench.changes[0] == (PodRole.PROXY, None, "a")
    assert bench.changes[1] == (PodRole.PROXY, "a", "a")
    assert bench.changes[-1] == (PodRole.PROXY, "a", None)


async def test_handlers_get_the_final_state_of_a_pod_before_its_deletion():
    bench = Bench()
    states = []
    bench.pods.add_event_handler(lambda event: states.append(event.after))
    pod = await bench.create(delegate_manifest("a"))
    async with bench.running() as pods:
        last = type(pod)(metadata=pod.metadata, status=type(pod.status)(phase="Succeeded"))
        pods.delete(last)

    assert [state and state.status.phase for state in states] == ["Pending", "Succeeded", None]


async def test_a_relist_calls_handlers_for_every_pod_and_every_deletion():
    bench = Bench()
    for name in "ab":
        await bench.create(proxy_manifest(name))
    async with bench.running() as pods:
        bench.changes.clear()
        pods.replace([pods.transform(p) for p in pods.proxies.values()])
        assert bench.changes == [(PodRole.PROXY, "a", "a"), (PodRole.PROXY, "b", "b")]

        bench.changes.clear()
        pods.replace([pods.transform(p) for p in pods.proxies.values() if p.metadata.name == "b"])
        assert bench.changes == [(PodRole.PROXY, "a", None), (PodRole.PROXY, "b", "b")]
        assert len(pods.proxies) == 1


async def test_a_pod_recreated_with_the_same_name_is_treated_as_a_new_pod():
    bench = Bench()
    first = await bench.create(proxy_manifest("a"))
    async with bench.running() as pods:
        bench.cluster.break_watches()
        await bench.delete("a")
        second = await bench.create(proxy_manifest("a"))
        bench.cluster.compact()
        await eventually(lambda: second.metadata.uid in pods.proxies)

        assert first.metadata.uid not in pods.proxies
    assert (PodRole.PROXY, "a", None) in bench.changes


async def test_a_pod_whose_role_changes_moves_to_the_cache_for_its_new_role():
    bench = Bench()
    await bench.create(pod_manifest("a", nodeName="n1"))
    async with bench.running() as pods:
        labels = {KEYS.proxy_uid_label: "proxy", KEYS.attempt_label: "1", KEYS.source_label: "c1"}
        await bench.label("a", **labels)
        await eventually(lambda: "proxy.1" in pods.delegates)

        assert pods.others == {}
    assert bench.changes == [(PodRole.DELEGATE, None, "a")]
    assert bench.used[-1][1] is None


async def test_a_pod_that_copies_the_labels_of_a_delegate_does_not_replace_it_in_the_cache(caplog):
    bench = Bench()
    await bench.create(delegate_manifest("a"))
    await bench.create(delegate_manifest("b-copied-for-debugging", nodeName="n1"))
    async with bench.running() as pods:
        assert pods.delegates["proxy.1"].metadata.name == "a"
        assert [used.name for used in pods.others.values()] == ["b-copied-for-debugging"]

        await bench.delete("b-copied-for-debugging")
        await eventually(lambda: not pods.others)
        assert pods.delegates["proxy.1"].metadata.name == "a"
    assert "duplicate those of pod" in caplog.text


async def test_pods_are_reclassified_when_a_virtual_node_appears_or_goes():
    bench = Bench()
    await bench.create(pod_manifest("a", nodeName="mcs-c3"))
    async with bench.running() as pods:
        assert pods.foreign == {}

        bench.virtual.add("mcs-c3")
        pods.recompute_pod_roles()
        assert [pod.metadata.name for pod in pods.foreign.values()] == ["a"]
        assert pods.others == {}

        bench.virtual.clear()
        pods.recompute_pod_roles()
        assert pods.foreign == {}
        assert len(pods.others) == 1


async def test_handlers_see_a_deletion_timestamp_on_a_deleted_pod_even_if_the_watch_sent_none():
    bench = Bench()
    pod = await bench.create(delegate_manifest("a"))
    last = []
    async with bench.running() as pods:
        pods.add_event_handler(lambda event: last.append(event.pod))
        pods.delete(pod)

    assert last[-1].metadata.deletion_timestamp is not None


async def test_a_handler_error_for_one_pod_does_not_delay_other_pods_i8(caplog):
    bench = Bench()

    def choke(event):
        if event.pod.metadata.name.startswith("odd"):
            raise ValueError("unforeseen")

    bench.pods.add_event_handler(choke)
    for name in ("a", "odd-1", "z"):
        await bench.cluster.create(PODS, proxy_manifest(name), namespace="default")
    COUNTERS.clear()
    async with bench.running() as pods:
        assert len(pods.proxies) == 3
        await bench.cluster.create(PODS, proxy_manifest("odd-2"), namespace="default")
        await bench.cluster.create(PODS, proxy_manifest("later"), namespace="default")
        await eventually(lambda: (PodRole.PROXY, None, "later") in bench.changes)

    assert COUNTERS == {("objects_skipped", "pods"): 2}
    assert "Pod default/odd-2 is skipped" in caplog.text
