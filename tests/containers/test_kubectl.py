"""kubectl prints the same bytes for a remote pod as for a plain pod.

Each command runs twice, in `target` on a plain pod and in `source` on an elected pod of the same
name.
"""

import asyncio
import fcntl
import functools
import os
import re
import shlex
import struct
import subprocess
import termios

import pytest

from mcs.names import PodKey, format_delegate_name
from tests.containers.pods import NAMESPACE
from tests.containers.recipes import allow_exec
from tests.containers.runs import ELECTED, LIMIT_S, PODS
from tests.containers.views import ENDED
from tools.cluster.kube_proxy import kube_proxy
from tools.installation import parts
from tools.polling import eventually
from tools.process.free_ports import reserve_port

pytestmark = [pytest.mark.kubernetes, pytest.mark.needs("containerd", "curl")]

_WAIT = "while :; do sleep 1; done"
_AGAIN = f"[ -f /data/x ] && echo second && {_WAIT}; touch /data/x; echo first; exit 3"


def container(name, script):
    mounts = [{"name": "data", "mountPath": "/data"}]
    return {"name": name, "image": "shell", "args": ["sh", "-c", script], "volumeMounts": mounts}


SPECS = {
    "talk": {
        "initContainers": [container("first", "echo prepared")],
        "containers": [
            container("main", f"seq 5 | sed s/^/line/; sleep 1; echo oops >&2; {_WAIT}"),
            {"name": "web", "image": "nginx:1.29"},
            container("echo", "while read -r line; do echo got $line; done; exit 5")
            | {"stdin": True, "stdinOnce": True},
        ],
    },
    "ended": {"containers": [container("main", "echo done; sleep 1; echo failed >&2; exit 7")]},
    "again": {"restartPolicy": "OnFailure", "containers": [container("main", _AGAIN)]},
}
COMMANDS = {
    "logs": "logs talk -c main",
    "logs, default container": "logs talk",
    "logs, one container": "logs talk -c web",
    "logs, init container": "logs talk -c first",
    "logs, last lines": "logs talk -c main --tail 2",
    "logs, no lines": "logs talk -c main --tail 0",
    "logs, first bytes": "logs talk -c main --limit-bytes 9",
    "logs, since": "logs talk -c main --since 1h",
    "logs, since a time": "logs talk -c main --since-time 2020-01-01T00:00:00Z",
    "logs, timestamps": "logs talk -c main --timestamps",
    "logs of a pod that ended": "logs ended",
    "logs, followed to the end": "logs -f ended",
    "logs, before the restart": "logs again --previous",
    "logs, after the restart": "logs again",
    "logs, never restarted": "logs ended --previous",
    "logs, unknown container": "logs talk -c nothing",
    "logs, unknown pod": "logs nothing",
    "exec": "exec talk -c main -- echo hello",
    "exec, exit code": "exec talk -c main -- sh -c 'echo out; echo err >&2; exit 42'",
    "exec, unknown command": "exec talk -c main -- nothing",
    "exec, ended container": "exec ended -- echo hello",
    "exec, standard input": "exec -i talk -c main -- cat",
    "cp to the pod": "cp FILE talk:/tmp/copy -c main",
    "and back": "cp talk:/tmp/copy -c main FILE.back",
    "attach": "attach -i talk -c echo",
}
BEHIND = re.compile(r"\d{4}-\d\d-\d\dT[\d:.]+Z|[0-9a-f]{64}|containerd://\S+|source-shapes-(?=\w)")
"""What differs between two runs of one pod in the same cluster, and the delegate's name."""


class Kubectl:
    """kubectl against one of the clusters."""

    def __init__(self, plane):
        self.command = [parts.locate("kubernetes")["kubectl"], f"--kubeconfig={plane.kubeconfig}"]
        self.command += [f"--namespace={NAMESPACE}"]

    def run(self, arguments, data=b""):
        """Run kubectl, and return its exit code, stdout and stderr."""
        done = subprocess.run(
            [*self.command, *arguments], input=data, capture_output=True, timeout=120, check=False
        )
        texts = (BEHIND.sub("…", text.decode()) for text in (done.stdout, done.stderr))
        return done.returncode, *texts


@pytest.fixture(scope="module")
def clusters(federation):
    """Provide a kubectl for the plain pods and one for the elected pods, once all are running."""
    planes = [federation.planes["target"], federation.planes["source"]]

    async def prepare():
        await allow_exec(planes[0], NAMESPACE)
        for plane, annotations in zip(planes, ({}, ELECTED), strict=True):
            for name, spec in SPECS.items():
                await plane.api.create(PODS, manifest(name, spec, annotations))
        for plane in planes:
            await plane.api.wait(f"{PODS}/talk", ready)
            read_log = functools.partial(
                plane.kubectl, "logs", "talk", "-c=main", f"-n={NAMESPACE}"
            )
            await eventually(read_log, accept=lambda text: "oops" in text)
            await plane.api.wait(f"{PODS}/ended", lambda pod: pod["status"]["phase"] == "Failed")
        target, source = planes
        await wait_for_previous_log(target, {}, target, "again")
        delegate = format_delegate_name("source", PodKey(NAMESPACE, "again"))
        await wait_for_previous_log(source, ELECTED, target, delegate)

    asyncio.run(prepare())
    return [Kubectl(plane) for plane in planes]


async def wait_for_previous_log(plane, annotations, target, name_in_target):
    """Wait until the pod `again` has restarted, and the target has its log from before the restart.

    If the kubelet collects garbage during the restart, it removes that log. This function then
    creates the pod again.
    """
    for _ in range(3):
        await plane.api.wait(f"{PODS}/again", restarted)
        log = await target.kubectl("logs", name_in_target, "--previous", f"-n={NAMESPACE}")
        if log == "first\n":
            return
        await plane.kubectl("delete", "pod", "again", f"-n={NAMESPACE}")
        await plane.api.create(PODS, manifest("again", SPECS["again"], annotations))
    pytest.fail(f"the target has no previous log for {name_in_target}: {log}")


def manifest(name, spec, annotations):
    metadata = {"name": name, "namespace": NAMESPACE, "annotations": annotations}
    volumes = [{"name": "data", "emptyDir": {}}]
    spec = {"restartPolicy": "Never", "terminationGracePeriodSeconds": 1, "volumes": volumes} | spec
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def ready(pod):
    statuses = pod["status"].get("containerStatuses", [])
    return len(statuses) == 3 and all("running" in each["state"] for each in statuses)


def restarted(pod):
    statuses = pod["status"].get("containerStatuses", [])
    return statuses and statuses[0]["restartCount"] == 1 and "running" in statuses[0]["state"]


async def test_a_service_reaches_the_web_server_of_a_remote_pod(federation, clusters):
    """The plain pod is reached through the real kube-proxy.

    This test must come early, because a later test stops a container and makes the pod unready.
    """
    source = federation.planes["source"]
    federation.extra["kube-proxy"] = kube_proxy(source)
    await federation.extra["kube-proxy"].start()
    service = {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "talk", "namespace": NAMESPACE},
        "spec": {"selector": {"app": "talk"}, "ports": [{"port": 8080, "targetPort": 80}]},
    }
    await source.kubectl("label", "pod", "talk", "app=talk", f"--namespace={NAMESPACE}")
    [made] = await source.apply([service])
    fetch = f"wget -q -O - http://{made['spec']['clusterIP']}:8080/index.html"
    script = f"until {fetch} 2>/dev/null; do sleep 1; done; {fetch} && {fetch}"
    client = {"name": "main", "image": "shell", "args": ["sh", "-c", script]}
    await source.api.create(PODS, manifest("client", {"containers": [client]}, {}))

    await source.api.wait(f"{PODS}/client", lambda pod: pod["status"]["phase"] in ENDED, LIMIT_S)
    assert await source.kubectl("logs", "client", f"--namespace={NAMESPACE}") == "it works\n" * 3
    await source.api.delete(f"{PODS}/client")


@pytest.mark.parametrize("name", COMMANDS)
def test_a_kubectl_command_has_the_same_result_for_a_remote_pod(clusters, tmp_path, name):
    file = tmp_path / "file"
    file.write_bytes(os.urandom(1_000_000))
    data = b"one\ntwo\n"
    words = [word.replace("FILE", str(file)) for word in shlex.split(COMMANDS[name])]

    plain, elected = [kubectl.run(words, data) for kubectl in clusters]

    assert elected == plain


def test_kubectl_logs_for_all_containers_prints_the_same_for_remote_and_plain_pods(clusters):
    """kubectl reads the containers' logs in an arbitrary order."""
    command = ["logs", "talk", "--all-containers", "--prefix"]
    plain, elected = [kubectl.run(command) for kubectl in clusters]

    assert sorted(elected[1].splitlines()) == sorted(plain[1].splitlines())


def test_kubectl_exec_passes_the_terminal_size_to_a_remote_pod(clusters):
    found = []
    for kubectl in clusters:
        ours, theirs = os.openpty()
        fcntl.ioctl(ours, termios.TIOCSWINSZ, struct.pack("HHHH", 33, 77, 0, 0))
        # kubectl sends the window size shortly after the command has started.
        known = '[ -n "$(stty size 2>/dev/null)" ]'
        script = f"until {known}; do sleep 0.1; done; stty size; tty"
        command = [*kubectl.command, "exec", "-it", "talk", "-c", "main", "--", "sh", "-c", script]
        with subprocess.Popen(command, stdin=theirs, stdout=theirs, stderr=theirs) as child:
            os.close(theirs)
            output = b""
            while b"/dev/pts/" not in output:
                output += os.read(ours, 1000)
            assert child.wait(60) == 0
        os.close(ours)
        found.append(output.split()[:2])

    assert found == [[b"33", b"77"]] * 2


def test_kubectl_port_forward_reaches_a_remote_pod(clusters):
    for kubectl in clusters:
        lease = reserve_port()
        command = [*kubectl.command, "port-forward", "talk", f"{lease.port}:80"]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as child:
            assert child.stdout.readline().startswith(b"Forwarding from 127.0.0.1")
            for _ in range(3):
                url = f"http://127.0.0.1:{lease.port}/index.html"
                page = subprocess.run(["curl", "-s", url], capture_output=True, check=True)
                assert page.stdout == b"it works\n"
            child.terminate()
        lease.release()


def test_the_kubectl_exec_error_for_a_missing_role_binding_shows_the_command_that_creates_it(
    federation, clusters
):
    target = federation.planes["target"]
    role = ["rolebinding", "mcs-agent-exec", f"--namespace={NAMESPACE}"]
    asyncio.run(target.kubectl("delete", *role))
    code, _, errors = clusters[1].run(["exec", "talk", "-c", "main", "--", "true"])
    assert code == 1
    remedy = re.search(r"kubectl (create rolebinding .*)", errors)
    assert remedy, errors
    asyncio.run(target.kubectl(*remedy[1].split()))

    assert clusters[1].run(["exec", "talk", "-c", "main", "--", "true"])[0] == 0


def test_kubectl_exec_into_a_remote_pod_is_recorded_in_the_event_log(federation, clusters):
    clusters[1].run(["exec", "talk", "-c", "main", "--", "true"])

    events = asyncio.run(federation.events("--pod", f"{NAMESPACE}/talk"))

    assert any("exec" in str(event) and "delegate.connected" in str(event) for event in events)


def test_the_kubectl_logs_error_names_the_target_cluster_if_that_cluster_does_not_respond(
    federation, clusters
):
    machine = federation.planes["target"].machine
    machine.cut()
    try:
        code, _, errors = clusters[1].run(["logs", "talk", "-c", "main"])
    finally:
        machine.heal()

    assert code == 1
    assert "cluster target, where the pod runs, does not respond. Its last heartbeat was" in errors
