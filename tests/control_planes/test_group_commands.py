"""The command that a blocked gang names restarts the gang, and does not make its Job fail."""

import asyncio
import shlex

import pytest

from tests.control_planes.pod_messages import condition
from tests.control_planes.pods import DOMAIN, path, pods_of, template
from tools.federation import Federation

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]


@pytest.fixture(scope="module")
def federation():
    federation = Federation("c1", "c2", policy={"restart-after": 3})
    asyncio.run(federation.start())
    yield federation
    federation.close()


async def test_the_named_command_restarts_a_job_that_has_no_retries_left(federation, namespace):
    source, target = federation.planes.values()
    gang = {f"{DOMAIN}/group": "train", f"{DOMAIN}/group-size": "3"}
    spec = {"parallelism": 3, "completions": 3, "backoffLimit": 1}
    spec["template"] = template(annotations=gang, restartPolicy="Never")
    metadata = {"name": "train", "namespace": namespace}

    async def list_running(*, is_remote):
        pods = await pods_of(source, namespace)
        running = [each for each in pods if each["status"]["phase"] == "Running"]
        found = [each for each in running if (each["spec"]["nodeName"] == "mcs-c2") == is_remote]
        return found if len(found) == 3 else []

    async def list_commands():
        messages = [
            (condition(e) or {}).get("message", "") for e in await pods_of(source, namespace)
        ]
        return [each.split("`")[1] for each in messages if "run `kubectl" in each]

    await target.add_nodes(1, cpu="8")
    await source.apply(
        {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec}
    )
    await federation.wait("the remote start", lambda: list_running(is_remote=True))
    await source.kubectl("cordon", "mcs-c2")
    await source.add_nodes(1, cpu="8")
    lost, *_ = await list_running(is_remote=True)
    await source.kubectl("delete", "pod", lost["metadata"]["name"], "-n", namespace)
    await federation.wait("a command", list_commands, timeout_s=90)

    for command in (await list_commands())[0].split(" && "):
        await source.kubectl(*shlex.split(command)[1:])

    await federation.wait("the restart", lambda: list_running(is_remote=False), timeout_s=90)
    assert (await source.api.get(path(namespace, "train", "jobs")))["status"]["failed"] == 1
