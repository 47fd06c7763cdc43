"""A real Tekton in one cluster, whose tasks run in another one."""

import asyncio

import pytest
import yaml

from tests.containers.conftest import clusters
from tests.containers.recipes import recipe
from tests.containers.runs import LIMIT_S
from tests.control_planes.pods import ELECT, condition, path
from tools.third_party.tekton import Tekton, locate_pod_programs

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.needs("containerd"),
    pytest.mark.needs("tekton"),
]
RUNS = "/apis/tekton.dev/v1/namespaces/default/pipelineruns"


@pytest.fixture(scope="module")
def federation():
    with clusters(locate_pod_programs()) as started:
        controller = Tekton(started.planes["source"])
        asyncio.run(controller.__aenter__())
        yield started
        controller.close()


async def ended(plane, name):
    """Return the condition in which a PipelineRun ended."""

    def has_ended(found):
        return condition(found, "Succeeded").get("status") in ("True", "False")

    return condition(await plane.api.wait(f"{RUNS}/{name}", has_ended, LIMIT_S), "Succeeded")


async def test_the_tekton_recipe_passes_data_from_one_task_to_the_next(federation):
    source = federation.planes["source"]
    await source.apply(recipe("tekton")[0])

    end = await ended(source, "build")

    assert end["reason"] == "Succeeded", end["message"]
    assert (await source.kubectl("logs", "build-show-pod")).strip() == "it works"


TASKS = """
retried:
  retries: 1
  taskSpec:
    steps: [{name: main, image: busybox, script: test $(context.task.retry-count) = 1}]
late:
  timeout: 30s
  taskSpec:
    steps: [{name: main, image: busybox, command: [sleep, "600"]}]
cancelled:
  taskSpec:
    steps: [{name: main, image: busybox, command: [sleep, "600"]}]
"""


async def test_tasks_can_be_retried_timed_out_and_cancelled(federation):
    source, target = federation.planes.values()
    for name, task in yaml.safe_load(TASKS).items():
        run = {
            "apiVersion": "tekton.dev/v1",
            "kind": "PipelineRun",
            "metadata": {"name": name, "annotations": {ELECT: ""}},
            "spec": {"pipelineSpec": {"tasks": [{"name": "task", **task}]}},
        }
        await source.api.create(RUNS, run)
    await source.api.wait_pod("cancelled-task-pod", "Running", timeout_s=LIMIT_S)
    await source.api.merge(f"{RUNS}/cancelled", {"spec": {"status": "Cancelled"}})

    ends = {name: (await ended(source, name))["reason"] for name in yaml.safe_load(TASKS)}

    assert ends == {"retried": "Succeeded", "late": "Failed", "cancelled": "Cancelled"}

    async def are_gone():
        pods = await target.api.items(path("default"))
        return all(pod["status"]["phase"] in ("Succeeded", "Failed") for pod in pods)

    await federation.wait("the stopped tasks' pods are gone", are_gone)
