"""Placement on real capacity: filters, scores, order, and the reasons of waiting pods."""

import asyncio
import itertools
import json

import pytest
import yaml

from mcs.events.decisions import Insufficient
from tests.control_planes.conftest import opt_in
from tests.control_planes.extra_nodes import extra_nodes
from tests.control_planes.pod_messages import event_messages, find_condition
from tests.control_planes.pods import path, plain, pod
from tests.control_planes.replayed_log import proxy, replayed_log
from tests.docs.pages import blocks
from tests.log_builder import excluded
from tools.federation import Federation

pytestmark = pytest.mark.kubernetes

_numbers = itertools.count(1)
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


@pytest.fixture(scope="module")
def federation():
    """Start c1 with 8 CPU and c2 with 12, and move unschedulable delegates quickly."""
    made = Federation("c1", "c2", policy={"stuck-after": 3, "backoff": 2, "backoff-max": 4})

    async def start():
        await made.start()
        await made.planes["c1"].add_nodes(2)
        await made.planes["c2"].add_nodes(3)
        async with replayed_log(made) as log:
            await log.read_to("all nodes", lambda state: _nodes(state) == {"c1": 2, "c2": 3})

    asyncio.run(start())
    yield made
    made.close()


def _nodes(state):
    return {name: len(each) for name, each in state.inventory.nodes.items()}


@pytest.fixture
def namespace(federation):
    """A namespace of the test's own; its pods are deleted afterwards, which frees capacity."""
    name = f"decided-{next(_numbers)}"
    asyncio.run(opt_in(federation, name))
    yield name
    asyncio.run(_emptied(federation, name))


async def _emptied(federation, name):
    for plane in federation.planes.values():
        await plane.kubectl("delete", "namespace", name, "--wait=false")
    async with replayed_log(federation) as log:
        await log.read_to("all room is free", lambda state: not state.inventory.allocations)


async def reasons(log, namespace, name, expected):
    """Wait until the pod waits for these reasons, by cluster."""

    def deferred(state):
        waiting = proxy(state, "c1", namespace, name)
        return waiting is not None and waiting.deferred == expected

    await log.read_to(f"{name} waits for {expected}", deferred)


async def placed(federation, namespace):
    """Return the target of each placement in this namespace, by pod, in the order of decisions."""
    lines = await federation.events("--cluster", "c1")
    events = [line["event"] for line in lines if line["event"]["type"] == "pod.placed"]
    return {each["name"]: each["target"] for each in events if each["namespace"] == namespace}


async def test_a_burst_of_pods_fills_all_free_capacity_in_both_clusters(federation, namespace):
    source = federation.planes["c1"]
    burst = [pod(f"p-{n}", namespace=namespace, cpu="1900m") for n in range(11)]
    await asyncio.gather(*(source.apply(each) for each in burst))

    async with replayed_log(federation) as log:

        def full(state):
            waiting = [state.backlog.proxies[uid] for *_, uid in state.backlog.queue.waiting]
            return len(waiting) == 1 and len(state.ledger.placements) == 10 and waiting[0]

        late = await log.read_to("ten have a place, one waits", full)
        nothing = {"c1": Insufficient(resource="cpu"), "c2": Insufficient(resource="cpu")}
        await reasons(log, namespace, late.name, nothing)
        targets = await placed(federation, namespace)
        assert sorted(targets.values()) == ["c1"] * 4 + ["c2"] * 6
        for name in targets:
            await source.api.wait_pod(name, "Running", namespace=namespace)
        placements = log.state.ledger.placements.values()
        assert {each.intent.name for each in placements} == {"WANTED"}, "no attempt was in vain"

        await _says_why(federation, namespace, late.name)
        gone = next(name for name in targets if targets[name] == "c1")
        await source.kubectl("delete", "pod", gone, "-n", namespace, "--wait=false")
        await source.api.wait_pod(late.name, "Running", namespace=namespace)
        assert (await placed(federation, namespace))[late.name] == "c1"


async def _says_why(federation, namespace, name):
    """Check that both the pod and `mcs why` show why the pod waits."""
    source = federation.planes["c1"]
    words = (
        "no cluster takes the pod: c1: not enough cpu on any one node; "
        "c2: not enough cpu on any one node"
    )
    # The first message may come from an earlier decision than the one that the test waited for.
    shown = await source.api.wait(path(namespace, name), lambda item: find_condition(item, words))
    assert find_condition(shown, words)["reason"] == "WaitingForCluster"
    assert shown["status"]["phase"] == "Pending"

    async def told_so():
        return words in await event_messages(source, namespace, name, "Deferred")

    await federation.wait(f"an Event of {name}: {words}", told_so)
    status = json.loads(await federation.mcs("status", "--json"))
    row = next(row for row in status["waiting"] if row["name"] == name)
    asks = "not enough cpu: requests 1900m cpu, the best of"
    assert all(row["reasons"][cluster].startswith(asks) for cluster in ("c1", "c2"))
    table = await federation.mcs("status")
    assert f"{namespace}/{name}" in table.replace("\n", "")


async def test_a_pod_runs_only_on_nodes_that_match_its_constraints(federation, namespace):
    source, target = federation.planes["c1"], federation.planes["c2"]
    label = {"disk": "ssd"}
    taint = {"key": "only", "value": "ssd", "effect": "NoSchedule"}
    tolerations = [{"key": "only", "operator": "Exists"}]
    terms = [
        {"matchExpressions": [{"key": "disk", "operator": "Exists"}, _is("generation", "Gt", "3")]},
        {"matchFields": [_is("metadata.name", "In", "no-such-node")]},
    ]
    affinity = {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": terms}}}
    asked = {
        "selected": {"nodeSelector": label, "tolerations": tolerations},
        "affine": {"affinity": affinity, "tolerations": tolerations},
        "intolerant": {"nodeSelector": label},
        "unselected": {"nodeSelector": {"disk": "tape"}, "tolerations": tolerations},
        "repelled": {"affinity": {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": _not(terms)}}}},
    }
    labels = label | {"generation": "4"}
    async with (
        extra_nodes(target, "ssd", labels=labels, taints=[taint]),
        replayed_log(federation) as log,
    ):
        await log.read_to("the node", lambda state: _nodes(state)["c2"] == 4)
        for name, spec in asked.items():
            await source.apply(pod(name, namespace=namespace, cluster="", **spec))

        for name in ("selected", "affine"):
            await source.api.wait_pod(name, "Running", namespace=namespace)
            delegate = await target.api.get(path(namespace, f"c1-{namespace}-{name}"))
            assert delegate["spec"]["nodeName"] == "ssd-0"
        ruled_out = excluded("unmatched-node-selector", "disk")
        await reasons(log, namespace, "intolerant", {"c1": ruled_out, "c2": ruled_out})
        await reasons(log, namespace, "unselected", {"c1": ruled_out, "c2": ruled_out})
        never = excluded("unmatched-node-affinity")
        await reasons(log, namespace, "repelled", {"c1": never, "c2": never})


def _is(key, operator, value):
    return {"key": key, "operator": operator, "values": [value]}


def _not(terms):
    """Return node affinity terms for disk and generation that no node satisfies."""
    return [
        {
            "matchExpressions": [
                {"key": "disk", "operator": "DoesNotExist"},
                terms[0]["matchExpressions"][1],
            ]
        }
    ]


async def both_run(source, **fields):
    """Wait for two running pods before creating the next: timestamps have whole seconds."""
    await source.apply([pod(name, **fields) for name in ("p-0", "p-1")])
    for name in ("p-0", "p-1"):
        await source.api.wait_pod(name, "Running", namespace=fields["namespace"])


async def test_a_tainted_node_gets_only_pods_that_tolerate_it(federation, namespace):
    source, target = federation.planes["c1"], federation.planes["c2"]
    taints = [{"key": "only", "value": "gpu", "effect": "NoExecute"}]
    gpu = {
        "container": {
            "resources": {"requests": {"cpu": "100m", "x.io/gpu": "1"}, "limits": {"x.io/gpu": "1"}}
        }
    }
    tolerations = [{"key": "only", "value": "gpu", "effect": "NoExecute"}]
    async with (
        extra_nodes(target, "gpu", taints=taints, extended={"x.io/gpu": "2"}),
        replayed_log(federation) as log,
    ):
        await log.read_to("the node", lambda state: _nodes(state)["c2"] == 4)
        # The untainted nodes are eligible but have no GPU, so the reason is a lack of that
        # resource.
        await source.apply(pod("intolerant", namespace=namespace, **gpu))
        never = Insufficient(resource="x.io/gpu", exceeds_nodes=True)
        await reasons(log, namespace, "intolerant", {"c1": never, "c2": never})
        tolerant = {"namespace": namespace, "tolerations": tolerations, **gpu}
        await both_run(source, **tolerant)
        await source.apply(pod("p-2", **tolerant))
        lacks = Insufficient(resource="x.io/gpu")
        await reasons(log, namespace, "p-2", {"c1": never, "c2": lacks})


async def test_a_nodes_pod_limit_is_respected(federation, namespace):
    source, target = federation.planes["c1"], federation.planes["c2"]
    async with (
        extra_nodes(target, "few", pods=3, labels={"few": ""}),
        replayed_log(federation) as log,
    ):
        await log.read_to("the node", lambda state: _nodes(state)["c2"] == 4)
        await target.apply(plain("other", namespace, nodeName="few-0"))
        few = {"namespace": namespace, "nodeSelector": {"few": ""}}
        await both_run(source, **few)
        await source.apply(pod("p-2", **few))
        none = {
            "c1": excluded("unmatched-node-selector", "few"),
            "c2": Insufficient(resource="pods"),
        }
        await reasons(log, namespace, "p-2", none)
        await target.api.delete(path(namespace, "other"), {"gracePeriodSeconds": 0})
        await source.api.wait_pod("p-2", "Running", namespace=namespace)


async def test_a_pinned_pod_waits_for_its_cluster_though_another_has_capacity(
    federation, namespace
):
    source = federation.planes["c1"]
    pinned = {"namespace": namespace, "cluster": "c1", "cpu": "3900m"}
    await both_run(source, **pinned)
    await source.apply([pod("p-2", **pinned), pod("lost", namespace=namespace, cluster="c9")])
    async with replayed_log(federation) as log:
        full = {
            "c1": Insufficient(resource="cpu"),
            "c2": excluded("pinned-elsewhere", "c1"),
        }
        await reasons(log, namespace, "p-2", full)
        nowhere = dict.fromkeys(("c1", "c2"), excluded("pinned-elsewhere", "c9"))
        nowhere["c9"] = excluded("no-such-target-cluster")
        await reasons(log, namespace, "lost", nowhere)
    assert set((await placed(federation, namespace)).values()) == {"c1"}


async def test_a_cordoned_node_or_cluster_gets_no_new_pods(federation, namespace):
    source, target = federation.planes["c1"], federation.planes["c2"]
    await source.apply(pod("stays", namespace=namespace, cluster="c2"))
    await source.api.wait_pod("stays", "Running", namespace=namespace)
    async with replayed_log(federation) as log:
        for number in range(3):
            await target.kubectl("cordon", f"node-{number}")
        await log.read_to(
            "cordons", lambda state: all(n.cordoned for n in state.inventory.nodes["c2"].values())
        )
        await source.apply(pod("p", namespace=namespace, cluster="c2"))
        other = {"c1": excluded("pinned-elsewhere", "c2")}
        await reasons(log, namespace, "p", other | {"c2": excluded("node-cordoned")})

        await federation.mcs("cluster", "cordon", "c2")
        await reasons(log, namespace, "p", other | {"c2": excluded("cluster-cordoned")})
        for number in range(3):
            await target.kubectl("uncordon", f"node-{number}")
        await federation.mcs("cluster", "uncordon", "c2")
        await source.api.wait_pod("p", "Running", namespace=namespace)

        await source.kubectl("cordon", "mcs-c2")
        await log.read_to(
            "its cordon", lambda state: state.membership.members["c1"].cordons.get("c2")
        )
        await source.apply(pod("q", namespace=namespace, cluster="c2"))
        cordoned = excluded("virtual-node-cordoned")
        await reasons(log, namespace, "q", other | {"c2": cordoned})
        await source.kubectl("uncordon", "mcs-c2")
        await source.api.wait_pod("q", "Running", namespace=namespace)
    stays = await source.api.get(path(namespace, "stays"))
    assert stays["status"]["phase"] == "Running"


async def test_pods_are_placed_by_priority_then_by_age(federation, namespace):
    source, target = federation.planes["c1"], federation.planes["c2"]
    for plane in (source, target):
        await plane.apply([_priority("high", 1000), _priority("low", -1000)])
    async with extra_nodes(target, "one", labels={"one": ""}), replayed_log(federation) as log:
        await log.read_to("the node", lambda state: _nodes(state)["c2"] == 4)
        common = {"namespace": namespace, "nodeSelector": {"one": ""}, "cpu": "3"}
        await source.apply(pod("first", **common))
        await source.api.wait_pod("first", "Running", namespace=namespace)
        queue = {"last": "low", "third": "", "fourth": "", "second": "high"}
        full = {
            "c1": excluded("unmatched-node-selector", "one"),
            "c2": Insufficient(resource="cpu"),
        }
        for name, priority in queue.items():
            await source.apply(
                pod(name, **common, **({"priorityClassName": priority} if priority else {}))
            )
            await reasons(log, namespace, name, full)
            if name == "third":
                await federation.wait("a later second", lambda: _later(source, namespace))

        order = ["first", "second", "third", "fourth", "last"]
        for name in order:
            await source.api.wait_pod(name, "Running", namespace=namespace)
            await source.kubectl("delete", "pod", name, "-n", namespace, "--wait=false")
    assert list(await placed(federation, namespace)) == order


async def test_a_high_priority_pod_preempts_a_lower_priority_pod(federation, namespace):
    """The PriorityClass, the high-priority pod and the expected message come from the manual."""
    source, target = federation.planes["c1"], federation.planes["c2"]
    page = "workloads/priority-and-preemption.md"
    priority_class, report = blocks(page, "yaml")
    priority_class, report = yaml.safe_load(priority_class), yaml.safe_load(report)
    report["metadata"]["namespace"] = namespace
    report["spec"]["nodeSelector"] = {"gpu": ""}
    (message,) = blocks(page, "text")
    message = message.strip().replace("default/", f"{namespace}/")
    message = message.replace("kind-c2 node node-0", "c2 node gpu-0")
    message = message.replace("kubernetes-admin", "admin")
    for plane in (source, target):
        await plane.apply([priority_class])
    async with extra_nodes(target, "gpu", labels={"gpu": ""}), replayed_log(federation) as log:
        await log.read_to("the node", lambda state: _nodes(state)["c2"] == 4)
        await source.apply(pod("batch", namespace=namespace, nodeSelector={"gpu": ""}, cpu="3"))
        await source.api.wait_pod("batch", "Running", namespace=namespace)
        await source.apply(report)

        await source.api.wait_pod("report", "Running", namespace=namespace)
        await source.api.wait_gone(path(namespace, "batch"))
        for name in ("report", "batch"):
            words = " ".join((await federation.mcs("why", f"{namespace}/{name}")).split())
            assert message in words


async def _later(plane, namespace):
    """Return whether a new pod would be younger than the third, given whole-second timestamps."""
    third = await plane.api.get(path(namespace, "third"))
    dry = await plane.api.create(f"{path(namespace)}?dryRun=All", plain("dry", namespace))
    return dry["metadata"]["creationTimestamp"] > third["metadata"]["creationTimestamp"]


def _priority(name, value):
    return {
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": {"name": name},
        "value": value,
        "preemptionPolicy": "Never",
    }


async def test_replaying_the_whole_log_gives_the_same_states_and_decisions(federation):
    """Runs after all other tests of this module; `ReplayedLog` compares each cycle."""
    async with replayed_log(federation) as log:
        again = log.state
        assert log.checker.cycles == again.cycle - 1, "all but the scheduler's claim"
        assert again.skipped == {}
        assert not again.membership.list_broken_channels()
