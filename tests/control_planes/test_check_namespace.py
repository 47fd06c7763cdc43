"""`mcs check -n` agrees with what real clusters do, and its commands grant what is missing."""

import asyncio
import json

import pytest

from mcs.commands.check import EXIT_CHECK_FAILED
from mcs.events import codec, subjects
from mcs.events.frames import ObservationFrame
from mcs.events.observations import ClusterJoined
from tests.control_planes.pods import DOMAIN, path, pod
from tests.control_planes.replayed_log import replayed_log
from tests.docs.federation_shell import FederationShell
from tools.federation import Federation, keep_stopped
from tools.polling import eventually

pytestmark = pytest.mark.kubernetes

STORAGE_CLASS = {
    "apiVersion": "storage.k8s.io/v1",
    "kind": "StorageClass",
    "metadata": {"name": "fast"},
    "provisioner": "example.com/disks",
}


@pytest.fixture(scope="module")
def federation():
    # The agents report a relay, which suffices for placement, because no test opens a connection.
    federation = Federation("c1", "c2", environment={"MCS_RELAY": "true"})

    async def start():
        await federation.start()
        await federation.planes["c2"].add_nodes(1)
        await federation.planes["c2"].apply(STORAGE_CLASS)
        await wait_for_heartbeats(federation)

    try:
        asyncio.run(start())
        yield federation
    finally:
        federation.close()


@pytest.fixture
def shell(federation, tmp_path):
    return FederationShell(federation, tmp_path)


async def wait_for_heartbeats(federation):
    """Wait until each agent has reported whether its cluster has a relay."""
    async with replayed_log(federation) as log:
        await log.read_to("the first heartbeats", have_both_reported_a_relay)


def have_both_reported_a_relay(state):
    return sum(member.heartbeat.relay for member in state.membership.members.values()) == 2


async def run(shell, *commands):
    for command in commands:
        code, output = await shell.run(command)
        assert code == 0, f"{command}\n{output}"


async def check(shell, options):
    """Return the exit code, and the result of each ability of the pods of c1 in c2."""
    code, output = await shell.run(f"mcs check {options} -o json")
    assert code in {0, EXIT_CHECK_FAILED}, output
    rows = json.loads(output.splitlines()[-1])
    return code, {row["ability"]: row for row in rows if row["source"] == "c1"}


def list_commands(*rows):
    return [command for row in rows for each in row["findings"] for command in each["commands"]]


async def create_pod(federation, namespace, name, expected):
    """Create a pod for c2, and wait until its status contains a text."""
    source = federation.planes["c1"]
    await source.api.wait(f"/api/v1/namespaces/{namespace}/serviceaccounts/default", lambda _: True)
    await source.apply(pod(name, namespace=namespace, cluster="c2"))
    await eventually(
        lambda: source.api.get(path(namespace, name)),
        accept=lambda found: expected in str(found["status"]),
        timeout_s=120,
    )


async def test_the_printed_commands_grant_each_ability_and_a_revocation_shows(federation, shell):
    code, rows = await check(shell, "-n ml")
    missing = [name for name in rows if rows[name]["state"] == "missing"]
    assert code == EXIT_CHECK_FAILED
    assert missing == ["pods", "exec", "services", "source-accounts", "new-volumes"]

    await run(shell, *list_commands(rows.pop("pods")))
    await create_pod(federation, "ml", "first", "Running")
    await run(shell, *list_commands(*rows.values()))
    code, rows = await check(shell, "-n ml")
    assert (code, {row["state"] for row in rows.values()}) == (0, {"granted", "unused"})
    assert rows["exec"]["findings"][0]["text"] == 'RoleBinding "mcs-agent-exec/ml"'

    await run(
        shell,
        "kubectl --context c2 label namespace ml from.multicluster-scheduler/c1-",
        "kubectl --context c2 -n ml delete rolebinding mcs-agent-exec",
        "kubectl --context c2 delete tenancypolicy default",
        "kubectl --context c1 label namespace ml to.multicluster-scheduler/c2-",
    )
    code, rows = await check(shell, "-n ml")
    assert code == EXIT_CHECK_FAILED
    assert [name for name in rows if rows[name]["state"] == "missing"] == missing
    await create_pod(federation, "ml", "second", "from.multicluster-scheduler/c1=enabled")


async def test_the_labels_of_a_source_keep_pods_out_of_a_target_that_accepts_them(
    federation, shell
):
    await run(shell, *list_commands((await check(shell, "-n eu"))[1]["pods"]))
    await run(shell, "kubectl label namespace eu to.multicluster-scheduler/c1=services")

    assert (await check(shell, "-n eu"))[1]["pods"]["state"] == "missing"
    await create_pod(federation, "eu", "pinned", "to.multicluster-scheduler/c2")
    assert await federation.planes["c2"].api.items(path("eu")) == []


async def test_a_tenancy_policy_grants_a_namespace_that_does_not_exist_yet(federation, shell):
    spec = {"sources": {"ALL": {"namespaces": {"patterns": ["ci-*"]}}}}
    policy = {"apiVersion": f"{DOMAIN}/v1", "kind": "TenancyPolicy", "spec": spec}
    await federation.planes["c2"].apply({**policy, "metadata": {"name": "default"}})
    _, rows = await check(shell, "-n ci-1")
    assert not any("--context c2" in command for command in list_commands(rows["pods"]))

    await run(shell, *list_commands(rows["pods"], rows["exec"]))
    await create_pod(federation, "ci-1", "first", "Running")

    _, rows = await check(shell, "-n ci-1")
    assert rows["pods"]["state"] == rows["exec"]["state"] == "granted"


async def test_a_cluster_that_is_unnamed_forbidden_or_unreachable_is_unknown(shell):
    assert (await check(shell, "-n default"))[1]["pods"]["state"] == "granted"
    results = [await check(shell, "-n default --context c1")]
    await run(shell, "kubectl config set users.c2.act-as nobody")
    results.append(await check(shell, "-n default"))
    async with await asyncio.start_server(lambda _, peer: peer.close(), "127.0.0.1") as server:
        port = server.sockets[0].getsockname()[1]
        await run(shell, f"kubectl config set-cluster c2 --server https://127.0.0.1:{port}")
        results.append(await check(shell, "-n default"))
        # Without any cluster to read, the namespace could be that of mcs, as scripts assume.
        assert "nats-server responds" in (await shell.run("mcs check -n fleet --context c2"))[1]

    for code, rows in results:
        assert (code, rows["pods"]["state"]) == (EXIT_CHECK_FAILED, "unknown")
        assert {row["state"] for row in rows.values()} <= {"unknown", "missing"}


async def test_a_namespace_in_which_mcs_is_installed_selects_the_installation_checks(shell):
    await run(
        shell,
        "kubectl create namespace fleet",
        "kubectl -n fleet create deployment mcs-agent --image mcs --replicas 0",
        "kubectl -n fleet label deployment mcs-agent app.kubernetes.io/part-of=mcs",
    )
    for command in "mcs check -n fleet", "mcs check -n mcs-system", "MCS_NAMESPACE=x mcs check":
        assert "nats-server responds" in (await shell.run(f"{command} --context c1"))[1]


async def test_without_nats_credentials_the_agents_deployments_name_the_clusters(shell):
    for name in "c1", "c2":
        kubectl = f"kubectl --context {name} -n mcs-system"
        await run(
            shell,
            f"{kubectl} create deployment mcs-agent --image mcs --replicas 0",
            f"{kubectl} set env deployment/mcs-agent MCS_CLUSTER={name}",
        )

    code, output = await shell.run("mcs check -n default --nats-dir missing")

    assert code == 0, output
    assert "clusters may be left out" in output
    assert "can run pods from c1 in c2, from c2 in c1" in output


async def test_a_cluster_without_a_heartbeat_is_not_said_to_lack_a_relay(federation, shell):
    """This test runs last, because it removes c2."""
    identity = await federation.planes["c2"].api.get("/api/v1/namespaces/kube-system")
    join = ClusterJoined(id="starting", uid=identity["metadata"]["uid"])
    frame = ObservationFrame(cluster="c2", channel=subjects.CLUSTER, at="", events=(join,))
    async with keep_stopped(federation.agents["c2"]), replayed_log(federation) as replay:
        await federation.mcs("cluster", "remove", "c2", "--confirm-dead")
        await replay.read_to("the removal", lambda state: state.membership.members["c2"].removed)
        log = await federation.connect()
        await log.append([(subjects.observation("c2", subjects.CLUSTER), codec.encode(frame))])
        await log.close()

        _, rows = await check(shell, "-n default")

    assert "has not sent a heartbeat yet" in str(rows["services"])
    assert "mcs install c2 --relay" not in list_commands(*rows.values())
