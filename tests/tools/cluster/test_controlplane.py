"""Tests that a control plane enforces RBAC, evicts pods, and survives crashes of its processes."""

import asyncio
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tools.cluster.api import Api, ApiError
from tools.cluster.controlplane import ControlPlane, KubectlFailed, Options
from tools.installation import parts
from tools.polling import eventually

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

PODS = "/api/v1/namespaces/default/pods"
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
# Controllers reconnect to a restarted API server with exponential back-off.
RECOVERY_TIMEOUT_S = 90.0
# An unresponsive node is detected after the grace period, and at most one node is tainted every
# ten seconds.
EVICTION_TIMEOUT_S = 90.0


def pod(name, annotations=None, **spec):
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "annotations": annotations or {}},
        "spec": {"containers": [{"name": "main", "image": "none"}], **spec},
    }


async def test_the_api_server_and_nodes_report_the_pinned_kubernetes_version(plane):
    minor = parts.get_version("kubernetes").rpartition(".")[0]
    assert plane.version.startswith(f"{minor}.")
    nodes = await plane.api.items("/api/v1/nodes")
    assert {node["status"]["nodeInfo"]["kubeletVersion"] for node in nodes} == {plane.version}


async def test_kubectl_connects_to_the_control_plane(plane):
    assert "node-0" in await plane.kubectl("get", "nodes")
    await plane.kubectl(
        "apply",
        "-f",
        "-",
        stdin='{"apiVersion":"v1","kind":"Namespace","metadata":{"name":"by-kubectl"}}',
    )
    with pytest.raises(KubectlFailed, match="not found"):
        await plane.kubectl("get", "pod", "nobody")


async def test_a_service_account_may_do_only_what_it_was_granted(plane):
    await plane.apply(
        [
            {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "reader"}},
            {
                "apiVersion": "rbac.authorization.k8s.io/v1",
                "kind": "Role",
                "metadata": {"name": "reader"},
                "rules": [{"apiGroups": [""], "resources": ["pods"], "verbs": ["list"]}],
            },
            {
                "apiVersion": "rbac.authorization.k8s.io/v1",
                "kind": "RoleBinding",
                "metadata": {"name": "reader"},
                "roleRef": {
                    "apiGroup": "rbac.authorization.k8s.io",
                    "kind": "Role",
                    "name": "reader",
                },
                "subjects": [{"kind": "ServiceAccount", "name": "reader", "namespace": "default"}],
            },
        ]
    )
    kubeconfig = await plane.kubeconfig_for("default/reader")
    assert kubeconfig.stat().st_mode & 0o077 == 0
    # An API server applies new roles only when its own watch reports them.
    await eventually(lambda: may_list_pods(plane, kubeconfig))
    with pytest.raises(KubectlFailed, match="cannot list resource"):
        await plane.kubectl(f"--kubeconfig={kubeconfig}", "get", "secrets")


async def may_list_pods(plane, kubeconfig):
    try:
        return await plane.kubectl(f"--kubeconfig={kubeconfig}", "auth", "can-i", "list", "pods")
    except KubectlFailed:
        # `kubectl auth can-i` exits with an error if the answer is "no".
        return ""


async def test_an_anonymous_request_is_forbidden(plane):
    anonymous = Api(plane.url, Path(plane.folder / "ca.crt"))
    with pytest.raises(ApiError) as refused:
        await anonymous.get(PODS)
    assert refused.value.status == 403


async def test_pods_of_nodes_that_kwok_does_not_manage_are_left_alone(plane):
    virtual = {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": "virtual"},
        "status": {"capacity": {"cpu": "9", "memory": "9Gi", "pods": "9"}},
        "spec": {"taints": [{"key": "virtual", "effect": "NoSchedule"}]},
    }
    await plane.api.create("/api/v1/nodes", virtual)
    await plane.api.create(PODS, pod("proxy", nodeName="virtual"))
    await plane.api.create(PODS, pod("local"))
    await plane.api.wait_pod("local", "Running")
    # The test checks that nothing happens, so there is no condition to wait for.
    await asyncio.sleep(0.3)
    proxy = await plane.api.get(f"{PODS}/proxy")
    assert proxy["status"]["phase"] == "Pending"
    assert "containerStatuses" not in proxy["status"]
    await plane.api.delete(f"{PODS}/proxy", {"gracePeriodSeconds": 0})
    await plane.api.delete("/api/v1/nodes/virtual")


async def test_each_process_reports_its_cpu_and_memory_usage(plane):
    for process in plane.processes.values():
        assert process.running
        assert 10e6 < process.rss_bytes() < 2e9
        assert process.cpu_seconds() > 0


async def test_objects_survive_a_restart_of_the_api_server_and_etcd():
    async with ControlPlane("killed") as plane:
        await plane.add_nodes(1)
        await plane.api.create(PODS, pod("before"))
        await plane.api.wait_pod("before", "Running")
        for name in ("apiserver", "etcd"):
            plane.processes[name].kill()
            assert not plane.processes[name].running
        await plane.processes["etcd"].start()
        await plane.processes["apiserver"].start()
        await plane.api.wait_pod("before", "Running")
        await plane.api.create(PODS, pod("after"))
        await plane.api.wait_pod("after", "Running", timeout_s=RECOVERY_TIMEOUT_S)


async def test_a_paused_api_server_is_unresponsive_until_it_is_resumed():
    async with ControlPlane("paused") as plane:
        plane.processes["apiserver"].pause()
        assert not await asyncio.to_thread(plane.api.answers, "/readyz")
        plane.processes["apiserver"].resume()
        await plane.processes["apiserver"].wait_ready()


async def test_pods_of_an_unresponsive_node_are_evicted():
    options = Options(
        node_monitor_grace_period_s=4,
        default_not_ready_toleration_s=1,
        default_unreachable_toleration_s=1,
    )
    async with ControlPlane("silent", options) as plane:
        dying, healthy = await plane.add_nodes(2)
        await plane.api.create(PODS, pod("evicted", nodeName=dying))
        await plane.api.create(PODS, pod("kept", nodeName=healthy))
        await plane.api.wait_pod("evicted", "Running")
        await plane.api.wait_pod("kept", "Running")
        await plane.silence(dying)
        deleted = lambda item: "deletionTimestamp" in item["metadata"]  # noqa: E731
        evicted = await plane.api.wait(f"{PODS}/evicted", deleted, EVICTION_TIMEOUT_S)
        # The pod is stuck in Terminating, because no kubelet stops it.
        assert evicted["status"]["phase"] == "Running"
        assert not deleted(await plane.api.get(f"{PODS}/kept"))
        await plane.revive(dying)
        await plane.api.wait_gone(f"{PODS}/evicted", RECOVERY_TIMEOUT_S)
        # Wait until the taint is removed, or it could evict the next pod too.
        is_untainted = lambda item: not item["spec"].get("taints")  # noqa: E731
        await plane.api.wait(f"/api/v1/nodes/{dying}", is_untainted, RECOVERY_TIMEOUT_S)
        await plane.api.create(PODS, pod("next", nodeName=dying))
        await plane.api.wait_pod("next", "Running")


@pytest.mark.parametrize("in_between", ["nothing", "revive again", "restart KWOK"])
async def test_a_node_can_be_silenced_right_after_it_was_revived(in_between):
    async with ControlPlane("revived") as plane:
        (node,) = await plane.add_nodes(1)
        await plane.revive(node)
        if in_between == "revive again":
            await plane.revive(node)
        elif in_between == "restart KWOK":
            plane.processes["kwok"].kill()
            await plane.processes["kwok"].start()

        await plane.silence(node)

        lease = await plane.api.get(f"{LEASES}/{node}")
        assert lease["spec"]["holderIdentity"] == "silenced"


async def test_kwok_starts_and_ends_pods_after_a_restart():
    async with ControlPlane("resumed") as plane:
        await plane.add_nodes(1)
        # The pod must run long enough to be seen Running, and to outlast the first KWOK process.
        timed = {"kwok.mcs/run-for": "4s"}
        await plane.api.create(PODS, pod("timed", timed, restartPolicy="Never"))
        await plane.api.wait_pod("timed", "Running")
        plane.processes["kwok"].kill()
        await plane.api.create(PODS, pod("waiting"))
        await plane.processes["kwok"].start()
        await plane.api.wait_pod("waiting", "Running", timeout_s=RECOVERY_TIMEOUT_S)
        await plane.api.wait_pod("timed", "Succeeded", timeout_s=RECOVERY_TIMEOUT_S)


PARENT = """
import asyncio, sys
from tools.cluster.controlplane import ControlPlane
async def main():
    plane = ControlPlane("orphan")
    await plane.start()
    print(*(process.pid for process in plane.processes.values()), flush=True)
    await asyncio.sleep(600)
asyncio.run(main())
"""


def test_control_plane_processes_exit_when_their_parent_is_killed(tmp_path, monkeypatch):
    # The killed parent cannot remove its temporary folder, so let pytest do that.
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    command = [sys.executable, "-c", PARENT]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, cwd=Path.cwd()) as parent:
        children = [int(text) for text in parent.stdout.readline().split()]
        parent.send_signal(signal.SIGKILL)
    # These are etcd, the three Kubernetes components, KWOK and the imitated platform.
    assert len(children) == 6
    asyncio.run(eventually(lambda: not any(_is_running(child) for child in children)))


def _is_running(child):
    try:
        state = Path(f"/proc/{child}/stat").read_text().rpartition(")")[2].split()[0]
    except FileNotFoundError:
        return False
    return state != "Z"
