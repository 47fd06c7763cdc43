"""Workflows with Argo's real executor have the same result wherever their steps run.

The first workflow is the example in docs/workloads/recipes/workflows.md.
"""

import asyncio
import copy
import itertools
import re
from pathlib import Path

import pytest
import yaml

from mcs.admission.registration import WEBHOOK_TIMEOUT_S
from tests.containers.recipes import recipe
from tests.containers.runs import LIMIT_S
from tools.demo.argo_federation import NAMESPACE, ArgoFederation

pytestmark = [pytest.mark.kubernetes, pytest.mark.needs("containerd", "argo", "moto")]

CLUSTERS = ("home", "away")
CLUSTER = "multicluster.admiralty.io/clustername"
[EXAMPLE] = recipe("argo")
ELECTED = EXAMPLE["spec"].pop("podMetadata")
OTHERS = (Path(__file__).parent / "workflows.yaml").read_text()
WORKFLOWS = [EXAMPLE, *yaml.safe_load_all(OTHERS)]
POD_KINDS = ("container", "script")
RESULTS = f"/apis/argoproj.io/v1alpha1/namespaces/{NAMESPACE}/workflowtaskresults"


@pytest.fixture(scope="module")
def federation():
    made = ArgoFederation(*CLUSTERS)
    asyncio.run(made.__aenter__())
    yield made
    asyncio.run(made.__aexit__(None, None, None))


def plain(workflow):
    """Return the workflow without mcs, under a name that occurs nowhere else in it."""
    made = {"apiVersion": "argoproj.io/v1alpha1", "kind": "Workflow", **copy.deepcopy(workflow)}
    made["metadata"]["name"] += "-plain"
    return made


def elected(workflow):
    """Return the workflow with its templates alternately remote and local."""
    made = plain(workflow)
    made["metadata"]["name"] += "-elected"
    made["spec"]["podMetadata"] = ELECTED
    turns = itertools.cycle(reversed(CLUSTERS))
    for template in made["spec"]["templates"]:
        if any(kind in template for kind in POD_KINDS):
            template["metadata"] = {"annotations": {CLUSTER: next(turns)}}
    return made


def seen(workflow):
    """Return the phase, outputs and message of each node of a workflow."""
    name = workflow["metadata"]["name"]

    def anonymous(value):
        text = yaml.safe_dump(value).replace(name, "<name>")
        text = re.sub(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", "<uuid>", text)
        return re.sub(r"(?<=-)\d{6,10}\b", "<hash>", text)

    status = workflow["status"]
    nodes = {
        anonymous(node["name"]): (
            *(node["type"], node["phase"]),
            *(anonymous(node.get(key)) for key in ("outputs", "message")),
        )
        for node in status["nodes"].values()
    }
    return status["phase"], nodes


@pytest.mark.parametrize("workflow", WORKFLOWS, ids=lambda each: each["metadata"]["name"])
async def test_a_workflow_has_the_same_result_with_remote_steps(federation, workflow):
    alone, spread = await asyncio.gather(
        federation.run(plain(workflow)), federation.run(elected(workflow))
    )

    assert seen(spread) == seen(alone)
    hosts = {node.get("hostNodeName") for node in spread["status"]["nodes"].values()}
    assert hosts - {None} == {"home-node", "mcs-away"}


def example(name, **fields):
    """Return the documented example, whose first step is remote, with these fields added."""
    workflow = elected(EXAMPLE)
    workflow["metadata"]["name"] = name
    next(each for each in workflow["spec"]["templates"] if each["name"] == "make").update(fields)
    return workflow


async def wait_for_container(federation, workflow, container, state):
    """Wait until a container of the workflow's pod in the other cluster is in this state."""
    plane = federation.federation.planes["away"]

    async def reached():
        return any(
            each["name"] == container and state in each["state"]
            for pod in await plane.api.items(f"/api/v1/namespaces/{NAMESPACE}/pods")
            if workflow["metadata"]["name"] in pod["metadata"]["name"]
            for kind in ("initContainerStatuses", "containerStatuses")
            for each in pod["status"].get(kind, ())
        )

    await federation.federation.wait(f"{container} is {state}", reached, LIMIT_S)


def check_outputs(ended):
    phase, nodes = seen(ended)
    assert phase == "Succeeded", nodes
    assert "'41'" in yaml.safe_dump(ended["status"]["nodes"])


async def test_the_outputs_of_an_argo_step_survive_an_outage_of_the_agent(federation):
    script = "sleep 10; echo 41 > /tmp/number"
    workflow = example("without-agent", container=shell(script))
    agent, plane = federation.federation.agents["away"], federation.federation.planes["away"]
    begun = f"{RESULTS}?labelSelector=workflows.argoproj.io/workflow=without-agent"

    running = asyncio.create_task(federation.run(workflow))
    await federation.federation.wait("the step has begun", lambda: plane.api.items(begun), LIMIT_S)
    agent.kill()
    try:
        await wait_for_container(federation, workflow, "wait", "terminated")
    finally:
        await agent.start()
    check_outputs(await running)


async def test_an_argo_step_succeeds_even_if_it_starts_while_the_agent_is_unresponsive(federation):
    workflow = example("silent-agent", initContainers=[{"name": "slow", **shell("sleep 10")}])
    agent = federation.federation.agents["away"]

    running = asyncio.create_task(federation.run(workflow))
    await wait_for_container(federation, workflow, "slow", "running")
    agent.pause()
    try:
        await wait_for_container(federation, workflow, "wait", "running")
        # Wait until the API server's call to the webhook has timed out.
        await asyncio.sleep(WEBHOOK_TIMEOUT_S + 2)
    finally:
        agent.resume()
    check_outputs(await running)


def shell(script):
    return {"image": "busybox:1.37", "command": ["sh", "-c", script]}
