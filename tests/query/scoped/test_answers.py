"""Tests that the query server reveals nothing about other namespaces or other source clusters."""

from collections import Counter

import msgspec
import pytest

from mcs.errors import BadManifest, BadSettings, LogLost, McsError
from mcs.events.observations import Phase, ProxyGone
from mcs.planning.ask.report import build_ask_report
from mcs.projections.serialization import deserialize_state, serialize_state
from mcs.query.errors import NotInLog
from mcs.query.listings.pods import PodFilter
from mcs.query.pods.references import PodOrWorkload
from mcs.query.scoped import answers
from mcs.query.scoped.answers import QueryScope
from tests.log_builder import delegate
from tests.planning.ask.manifests import GPU, gang, job, manifest, submit
from tests.query.scoped.tenants import (
    MARKER,
    OTHER_NAMESPACE,
    OWN,
    RecordingClient,
    add_pod,
    create_world,
    needs_account,
    simulate_tenants,
)

MANIFEST = [
    job(1, "small", gpu=1),
    job(1, "large", gpu=8),
    job(2, "gang", annotations=gang(2), gpu=3),
    job(1, "urgent", spec={"priorityClassName": "urgent"}, gpu=4),
]
SITUATIONS = ["is reserved for", "would preempt", "pool a100: ", "limit for", "for cluster c2"]
"""Phrases that mark situations in which an answer could leak data about another tenant.

The test checks that each phrase occurs in some unrestricted answer, which proves that the random
histories cover these situations.
"""


def pod_named(name):
    return PodOrWorkload(namespace="default", name=name)


def move(item, namespace):
    return {**item, "metadata": {**item["metadata"], "namespace": namespace}}


async def send_all_queries(client, state):
    """Ask about every pod of the tenant, and about names that resemble those of other tenants."""
    await client.ask(MANIFEST, namespace="default")
    listed = await client.pods(PodFilter(namespace="default"))
    for row in listed.pods:
        await client.why(pod_named(row.name))
        await client.why(PodOrWorkload(namespace="default", kind="job", name=row.name[:-2]))
    foreign = [each.name for each in state.backlog.proxies.values() if MARKER in each.name]
    for name in foreign[-2:]:
        for kind, misspelled in ("", name[1:]), ("job", name[1:-2]):
            with pytest.raises(NotInLog):
                await client.why(PodOrWorkload(namespace="default", kind=kind, name=misspelled))


@pytest.mark.parametrize(
    ("seeds", "with_forecasts"),
    [((0, 9, 11), False), pytest.param(range(12), True, marks=pytest.mark.soak)],
    ids=["few", "many"],
)
async def test_no_reply_mentions_anything_of_another_tenant(monkeypatch, seeds, with_forecasts):
    if not with_forecasts:
        # Turn off forecasts, which take most of the time. They consist only of numbers, so they
        # cannot leak a name.
        monkeypatch.setattr("mcs.planning.forecast.MAX_PLACEMENTS_FOR_QUICK_FORECAST", -1)
    reached = Counter()
    for seed in seeds:
        for step, world in enumerate(simulate_tenants(seed)):
            if step % 3 != 1:
                continue
            tenant = RecordingClient(world)
            await send_all_queries(tenant, world.state)
            reached.update("rival" for reply in tenant.replies if "another team" in reply)
            for reply in tenant.replies:
                assert MARKER not in reply, f"seed {seed}, step {step}"
                assert "for cluster c2" not in reply, f"seed {seed}, step {step}"

            administrator = RecordingClient(world, QueryScope("c1", None))
            await administrator.pods(PodFilter())
            await administrator.ask(MANIFEST, namespace="default")
            assert f"{MARKER}-c2" not in "".join(administrator.replies), f"seed {seed}, step {step}"

            copy = deserialize_state(serialize_state(world.state))
            report = build_ask_report(submit(copy, *MANIFEST, cluster="c1"))
            unrestricted = msgspec.json.encode(report).decode()
            reached.update(each for each in [MARKER, *SITUATIONS] if each in unrestricted)

    assert reached.keys() == {MARKER, "rival", *SITUATIONS}


@pytest.fixture
def world():
    world = create_world()
    add_pod(world, "c1", "default", "web")
    add_pod(world, "c1", OTHER_NAMESPACE, "database")
    add_pod(world, "c2", "default", "cache")
    world.cycle()
    return world


async def list_names(client, **fields):
    return [row.name for row in (await client.pods(PodFilter(**fields))).pods]


async def test_a_pod_filter_cannot_select_pods_of_another_namespace_or_source(world):
    client = RecordingClient(world)

    assert await list_names(client) == ["web"]
    assert await list_names(client, namespace=OTHER_NAMESPACE) == ["web"]
    assert await list_names(client, names=("database", "cache")) == []
    with pytest.raises(BadSettings, match="created in c1"):
        await list_names(client, source="c2")


async def test_access_to_all_namespaces_covers_only_one_source(world):
    assert await list_names(RecordingClient(world, QueryScope("c1", None))) == ["web", "database"]


async def test_the_pod_of_another_tenant_looks_like_a_pod_that_does_not_exist(world):
    populated, empty = RecordingClient(world), create_world()
    add_pod(empty, "c1", "default", "web")
    alone = RecordingClient(empty)

    for client in populated, alone:
        for name in "database", "cache":
            with pytest.raises(NotInLog):
                await client.why(pod_named(name))

    assert populated.replies == alone.replies


async def test_pods_in_another_namespace_are_refused_whether_or_not_that_namespace_exists(world):
    client = RecordingClient(world)
    for namespace in OTHER_NAMESPACE, "missing":
        with pytest.raises(BadManifest, match="limited to namespace default"):
            await client.ask([job(), move(job(name="y"), namespace)], namespace="default")

    existing, missing = client.replies
    assert existing.replace(OTHER_NAMESPACE, "missing") == missing


async def test_a_manifest_cannot_probe_which_service_account_another_namespace_waits_for():
    world = create_world()
    for number in range(4):
        fields = {"requests": {GPU: 4}, "pinned_to": "c1", **needs_account("trainer")}
        add_pod(world, "c1", OTHER_NAMESPACE, f"train-{number}", **fields)
    world.cycle()
    client, workload = RecordingClient(world), job(4, gpu=4)
    account = move(manifest("v1", "ServiceAccount", "trainer"), OTHER_NAMESPACE)

    assert (await client.ask([account, workload], namespace="default")).answer == "starts"
    assert submit(world.state, account, workload, cluster="c1").answer == "waits"


async def test_the_pods_of_an_earlier_namespace_with_the_same_name_are_hidden():
    world = create_world()
    add_pod(world, "c1", "default", "old", pinned_to="c2")
    (placed,) = world.cycle()
    world.delegates("c2", "c1", delegate(placed.placement, phase=Phase.RUNNING, node="n1"))
    world.proxies("c1", ProxyGone(uid="uid-old", namespace="default", name="old"))
    world.tick(60)
    add_pod(world, "c1", "default", "new")
    client = RecordingClient(world, OWN._replace(created_ns=world.now_ns))

    assert await list_names(RecordingClient(world)) == ["new", "old"]
    assert await list_names(client) == ["new"]
    with pytest.raises(NotInLog):
        await client.why(pod_named("old"))


@pytest.mark.parametrize(("error", "reported"), [(KeyError, McsError), (LogLost, LogLost)])
async def test_the_message_of_an_unexpected_error_goes_only_to_the_servers_log(
    world, monkeypatch, caplog, error, reported
):
    def fail(*_):
        raise error(MARKER)

    monkeypatch.setattr(answers, "list_pods", fail)

    with pytest.raises(McsError, match="mcs-query-server") as raised:
        await list_names(RecordingClient(world))
    assert type(raised.value) is reported
    assert MARKER not in str(raised.value)
    assert MARKER in caplog.text


async def test_a_query_above_the_memory_limit_names_another_way_to_ask(world, monkeypatch):
    def run_out_of_memory(*_arguments, **_options):
        raise MemoryError

    monkeypatch.setattr(answers, "answer_in_namespace", run_out_of_memory)

    with pytest.raises(BadSettings, match="with NATS credentials"):
        await RecordingClient(world).why(pod_named("any"))


async def test_an_answer_above_the_size_limit_is_refused(world, monkeypatch):
    monkeypatch.setattr(answers, "MAX_BODY_BYTES", 100)
    client = RecordingClient(world)

    assert await list_names(client, names=("none",)) == []
    with pytest.raises(BadSettings, match="select fewer pods"):
        await list_names(client)
