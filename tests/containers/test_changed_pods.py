"""`kubectl debug`, in-place resizes and probe outputs work for remote pods on real kubelets.

Each test has its own namespace, and only some namespaces allow exec in the target.
"""

import asyncio
import json

import pytest

from mcs.names import OPEN_NAMESPACE
from tests.containers.recipes import allow_exec
from tests.containers.runs import ELECTED
from tests.containers.views import OURS
from tools.cluster.api import ApiError
from tools.cluster.controlplane import KubectlFailed
from tools.cluster.kubelet import NodeOptions
from tools.federation import Federation
from tools.installation.parts import get_kubernetes_minor
from tools.polling import eventually

pytestmark = [pytest.mark.kubernetes, pytest.mark.needs("containerd")]

TOPOLOGY = {"topology.kubernetes.io/zone": "north-b", "topology.kubernetes.io/region": "north"}
TOKEN = "/var/run/secrets/kubernetes.io/serviceaccount"  # a well-known path

needs_resize = pytest.mark.skipif(
    get_kubernetes_minor() < (1, 33), reason="pods can be resized since Kubernetes 1.33"
)


@pytest.fixture(scope="module")
def federation():
    node = NodeOptions(pod_cgroups=True)
    started = Federation("source", "target", roles={"source": "--source"}, node=node)

    async def start():
        await started.start()
        labels = {"metadata": {"labels": TOPOLOGY}}
        await started.planes["target"].api.merge("/api/v1/nodes/target-node", labels)
        source, virtual = started.planes["source"].api, "/api/v1/nodes/mcs-target"
        await source.wait(virtual, lambda _: True)
        await source.merge(virtual, {"metadata": {"annotations": {f"{OURS}allow-resize": "true"}}})

    try:
        asyncio.run(start())
        yield started
    finally:
        started.close()


class RemotePod:
    """A remote pod named `p`, in a namespace of its own."""

    def __init__(self, federation, namespace):
        self.source, self.target = federation.planes["source"], federation.planes["target"]
        self.namespace = namespace
        self.objects = f"/api/v1/namespaces/{namespace}"
        self.proxy = f"{self.objects}/pods/p"
        self.delegate = f"{self.objects}/pods/source-{namespace}-p"

    async def create(self, script="sleep 1000", container=None, **spec):
        for plane in self.source, self.target:
            metadata = {"name": self.namespace, "labels": OPEN_NAMESPACE}
            await plane.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})
            await plane.api.wait(f"{self.objects}/serviceaccounts/default", lambda _: True)
        main = {"name": "main", "image": "shell", "args": ["sh", "-c", script], **(container or {})}
        spec = {"containers": [main], "restartPolicy": "Never", **spec}
        pod = {"metadata": {"name": "p", "annotations": ELECTED}, "spec": spec}
        await self.source.api.create(f"{self.objects}/pods", pod)

    async def start(self, script="sleep 1000", container=None, **spec):
        await self.create(script, container, **spec)
        await self.shows(lambda status: status["phase"] != "Pending")
        return self

    async def kubectl(self, *words, stdin=None):
        return await self.source.kubectl(f"--namespace={self.namespace}", *words, stdin=stdin)

    async def shows(self, holds):
        """Wait until the status of the proxy satisfies the condition, and return that status."""
        return (await self.source.api.wait(self.proxy, lambda pod: holds(pod["status"])))["status"]

    async def resize(self, resources):
        """Resize the proxy, and return its status once the new generation is observed."""
        patch = {"spec": {"containers": [{"name": "main", "resources": resources}]}}
        words = ("patch", "pod", "p", "--subresource=resize", "-o=json", "-p", json.dumps(patch))
        generation = json.loads(await self.kubectl(*words))["metadata"]["generation"]
        return await self.shows(
            lambda status: (
                status.get("observedGeneration") == generation
                and not find_condition(status, "PodResizeInProgress")
            )
        )


def find_condition(status, type):
    return next((each for each in status["conditions"] if each["type"] == type), None)


def sized(cpu, memory):
    return {side: {"cpu": cpu, "memory": memory} for side in ("requests", "limits")}


async def test_kubectl_debug_runs_a_container_with_input_a_secret_and_the_pods_token(
    federation, tmp_path
):
    pod = await RemotePod(federation, "debug").start()
    await allow_exec(pod.target, pod.namespace)
    await pod.kubectl("create", "secret", "generic", "key", "--from-literal=WORD=sesame")
    mounts = (await pod.source.api.get(pod.proxy))["spec"]["containers"][0]["volumeMounts"]
    # Without `stdinOnce`, containerd closes the output as soon as the input has ended.
    fields = {
        "envFrom": [{"secretRef": {"name": "key"}}],
        "volumeMounts": mounts,
        "stdinOnce": True,
    }
    profile = tmp_path / "profile.json"
    profile.write_text(json.dumps(fields))
    script = f"read line; echo $line $WORD $(cat {TOKEN}/namespace)"
    options = ("--image=shell", "--container=look", "--profile=general", f"--custom={profile}")

    output = await pod.kubectl(
        "debug", "p", "-i", *options, "--", "sh", "-c", script, stdin="open\n"
    )

    assert "open sesame debug" in output
    status = await pod.shows(
        lambda status: "terminated" in str(status["ephemeralContainerStatuses"])
    )
    assert status["ephemeralContainerStatuses"][0]["state"]["terminated"]["exitCode"] == 0
    assert await pod.kubectl("logs", "p", "--container=look") == "open sesame debug\n"


async def test_a_target_that_does_not_allow_exec_refuses_debug_containers(federation):
    pod = await RemotePod(federation, "closed").start()

    await pod.kubectl("debug", "p", "--image=shell", "--profile=general")

    status = await pod.shows(lambda status: "ephemeralContainerStatuses" in status)
    message = status["ephemeralContainerStatuses"][0]["state"]["waiting"]["message"]
    assert "kubectl create rolebinding mcs-agent-exec --namespace closed" in message
    assert "ephemeralContainers" not in (await pod.target.api.get(pod.delegate))["spec"]


@pytest.mark.parametrize(
    ("subresource", "spec"),
    [
        ("ephemeralcontainers", {"ephemeralContainers": [{"name": "look", "image": "shell"}]}),
        pytest.param("resize", {"activeDeadlineSeconds": 5}, marks=needs_resize),
    ],
    ids=["debug", "resize"],
)
async def test_the_agent_can_neither_debug_nor_resize_an_unrelated_pod(
    federation, subresource, spec
):
    pod = await RemotePod(federation, f"unrelated-{subresource}").start()
    await allow_exec(pod.target, pod.namespace)
    main = {"name": "main", "image": "shell", "resources": sized("10m", "32Mi")}
    plain = {"metadata": {"name": "plain"}, "spec": {"containers": [main], "nodeName": "absent"}}
    await pod.target.api.create(f"{pod.objects}/pods", plain)
    agent = await pod.target.api_for("mcs-system/mcs-agent")

    async def find_refusal():
        with pytest.raises(ApiError) as refused:
            await agent.merge(f"{pod.objects}/pods/plain/{subresource}", {"spec": spec})
        return str(refused.value)

    # RBAC refuses the request too, until the new RoleBindings have taken effect.
    await eventually(find_refusal, accept=lambda text: "may resize only delegates" in text)


@pytest.mark.skipif(
    get_kubernetes_minor() < (1, 34), reason="pods have observedGeneration since Kubernetes 1.34"
)
async def test_a_resize_reaches_the_container_and_the_scheduler_unless_the_target_refuses_it(
    federation,
):
    pod = await RemotePod(federation, "resize").start(container={"resources": sized("50m", "32Mi")})

    status = await pod.resize(sized("70m", "48Mi"))

    [main] = status["containerStatuses"]
    assert main["resources"] == sized("70m", "48Mi")
    assert main["allocatedResources"] == {"cpu": "70m", "memory": "48Mi"}
    assert {each["observedGeneration"] for each in status["conditions"]} == {2}
    assert '"cpu":70' in json.dumps(await federation.events("--pod", "resize/p", "--all")).replace(
        " ", ""
    )

    limit = {"limits": [{"type": "Container", "max": {"cpu": "80m"}}]}
    await pod.target.api.create(
        f"{pod.objects}/limitranges", {"metadata": {"name": "l"}, "spec": limit}
    )
    status = await pod.resize(sized("90m", "48Mi"))

    pending = find_condition(status, "PodResizePending")
    assert pending["reason"] == "Infeasible"
    assert "maximum cpu usage per Container is 80m" in pending["message"]
    assert status["containerStatuses"][0]["resources"] == sized("70m", "48Mi")

    status = await pod.resize(sized("60m", "48Mi"))

    assert not find_condition(status, "PodResizePending")
    assert status["containerStatuses"][0]["resources"] == sized("60m", "48Mi")


async def test_a_pod_without_a_node_cannot_be_debugged(federation):
    pod = RemotePod(federation, "unbound")
    await pod.create(container={"resources": sized("1000", "32Mi")})

    with pytest.raises(KubectlFailed, match="has no node yet"):
        await pod.kubectl("debug", "p", "--image=shell", "--profile=general")


@needs_resize
async def test_a_pod_without_a_node_cannot_be_resized(federation):
    pod = RemotePod(federation, "unbound-resize")
    await pod.create(container={"resources": sized("1000", "32Mi")})

    with pytest.raises(KubectlFailed, match="has no node yet"):
        await pod.resize(sized("50m", "32Mi"))


async def test_the_output_of_a_probe_reaches_the_proxy_but_not_the_log_i10(federation):
    probe = {"exec": {"command": ["sh", "-c", "echo hunter$((1 + 1)); exit 1"]}, "periodSeconds": 1}
    pod = await RemotePod(federation, "probe").start(container={"readinessProbe": probe})

    await pod.source.api.wait(
        f"{pod.objects}/events", lambda found: "Readiness probe failed: hunter2" in str(found)
    )

    log = json.dumps(await federation.events("--pod", "probe/p", "--all"))
    assert "Readiness probe failed" in log
    assert "hunter2" not in log


async def test_a_remote_pod_has_a_host_ip_and_the_zone_labels_of_its_delegate(federation):
    """Kubernetes copies these labels from the node starting with version 1.35."""
    item = {"path": "labels", "fieldRef": {"fieldPath": "metadata.labels"}}
    pod = await RemotePod(federation, "zone").start(
        "cat /info/labels",
        {"volumeMounts": [{"name": "info", "mountPath": "/info"}]},
        volumes=[{"name": "info", "downwardAPI": {"items": [item]}}],
    )
    await pod.shows(lambda status: status["phase"] == "Succeeded")
    proxy, delegate = await pod.source.api.get(pod.proxy), await pod.target.api.get(pod.delegate)
    copied = {key: TOPOLOGY[key] for key in TOPOLOGY if key in delegate["metadata"]["labels"]}

    assert proxy["metadata"].get("labels", {}) == copied
    lines = (await pod.kubectl("logs", "p")).splitlines()
    assert {line for line in lines if "topology" in line} == {
        f'{k}="{v}"' for k, v in copied.items()
    }
    assert proxy["status"]["hostIP"] == pod.source.machine.address
    assert "delegate.updated" not in str(await federation.events("--pod", "zone/p", "--all"))


async def test_kubectl_logs_says_that_the_delegate_was_deleted(federation):
    pod = await RemotePod(federation, "deleted").start("true")
    await pod.shows(lambda status: status["phase"] == "Succeeded")
    await pod.target.api.delete(pod.delegate)
    await federation.wait(
        "the delegate's end",
        lambda: is_logged(federation, "deleted/p", "delegate.gone"),
    )

    with pytest.raises(KubectlFailed, match="was deleted in cluster target"):
        await pod.kubectl("logs", "p")


async def is_logged(federation, pod, text):
    return text in str(await federation.events("--pod", pod, "--all"))


async def test_an_update_that_overwrites_all_annotations_of_a_pinned_pod_is_applied(federation):
    pod = await RemotePod(federation, "overwritten").start()
    patch = [{"op": "replace", "path": "/metadata/annotations", "value": {"note": "1"}}]

    await pod.kubectl("patch", "pod", "p", "--type=json", "-p", json.dumps(patch))

    await pod.target.api.wait(
        pod.delegate, lambda found: "note" in found["metadata"]["annotations"]
    )
    assert (
        ELECTED.items() <= (await pod.source.api.get(pod.proxy))["metadata"]["annotations"].items()
    )


async def test_the_output_of_a_hook_reaches_the_proxy_but_not_the_log_i10(federation):
    hook = {"postStart": {"exec": {"command": ["sh", "-c", "echo hunter$((1 + 1)); exit 1"]}}}
    pod = RemotePod(federation, "hook")
    spec = {"restartPolicy": "Always", "terminationGracePeriodSeconds": 0}
    await pod.create(container={"lifecycle": hook}, **spec)

    await pod.source.api.wait(f"{pod.objects}/events", lambda found: "hunter2" in str(found))

    log = json.dumps(await federation.events("--pod", "hook/p", "--all"))
    assert "PostStartHookError" in log
    assert "hunter" not in log
