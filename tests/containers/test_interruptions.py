"""kubectl's connections to a remote pod survive a network partition.

A broken connection is always reported as an error, never as a success.
"""

import asyncio
import contextlib
import os
import subprocess

import pytest

from tests.containers.pods import NAMESPACE
from tests.containers.recipes import allow_exec
from tests.containers.runs import ELECTED, PODS
from tools.installation import parts

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak, pytest.mark.needs("containerd")]

COUNT = "i=0; while [ $i -lt 60 ]; do i=$((i+1)); echo $i; sleep 0.5; done"
COUNTED = "".join(f"{number}\n" for number in range(1, 61))
POD = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "talk", "namespace": NAMESPACE, "annotations": ELECTED},
    "spec": {
        "terminationGracePeriodSeconds": 1,
        "containers": [
            {"name": "main", "image": "shell", "args": ["sh", "-c", "while :; do sleep 1; done"]}
        ],
    },
}
SPDY = {"KUBECTL_REMOTE_COMMAND_WEBSOCKETS": "false"}


@pytest.fixture(scope="module")
def kubectl(federation):
    """Provide a function that starts kubectl against the source cluster, once the pod runs."""
    source, target = federation.planes["source"], federation.planes["target"]

    async def prepare():
        await allow_exec(target, NAMESPACE)
        await source.api.create(PODS, POD)
        await source.api.wait(f"{PODS}/talk", lambda pod: pod["status"]["phase"] == "Running")

    asyncio.run(prepare())
    command = [parts.locate("kubernetes")["kubectl"], f"--kubeconfig={source.kubeconfig}"]

    def start(*arguments, **environment):
        child = subprocess.Popen(
            [*command, f"--namespace={NAMESPACE}", *arguments],
            env=os.environ | environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        children.enter_context(child)
        # A failed test would otherwise leave kubectl running.
        children.callback(child.kill)
        return child

    with contextlib.ExitStack() as children:
        yield start


@pytest.fixture(autouse=True)
def reachable(federation, kubectl):
    """Wait until a restarted agent is the leader and serves kubectl again."""

    def answers():
        return ended(kubectl("exec", "talk", "--", "true"))[0] == 0

    asyncio.run(federation.wait("exec works", answers))


def begun(child):
    """Read the first line of `COUNT`."""
    line = child.stdout.readline()
    assert line == "1\n", ended(child)


def ended(child):
    """Wait for kubectl to exit, and return its exit code, stdout and stderr."""
    output, errors = child.communicate(timeout=90)
    return child.returncode, output, errors


@pytest.mark.parametrize("cluster", ["source", "target"])
@pytest.mark.parametrize("silence_s", [2, 5, 20])
def test_exec_survives_a_network_partition(federation, kubectl, cluster, silence_s):
    command = ["exec", "talk", "--", "sh", "-c", f"{COUNT}; exit 7"]
    children = [kubectl(*command), kubectl(*command, **SPDY)]
    for child in children:
        begun(child)
    machine = federation.planes[cluster].machine
    machine.cut()
    with contextlib.suppress(subprocess.TimeoutExpired):
        children[0].wait(silence_s)
    machine.heal()

    for child in children:
        code, output, errors = ended(child)
        assert ("1\n" + output, code) == (COUNTED, 7), errors


@pytest.mark.parametrize("cluster", ["target", "source"])
@pytest.mark.parametrize("signal", ["stop", "kill"])
def test_exec_fails_when_an_agent_exits(federation, kubectl, cluster, signal):
    command = ["exec", "talk", "--", "sh", "-c", COUNT]
    children = [kubectl(*command), kubectl(*command, **SPDY)]
    for child in children:
        begun(child)
    getattr(federation.agents[cluster], signal)()
    asyncio.run(federation.agents[cluster].start())

    for child in children:
        code, output, errors = ended(child)
        assert code == 1, output
        assert "rror" in errors
