"""A real Kubeflow Trainer in one cluster, whose processes find each other in another one."""

import asyncio

import pytest

from tests.containers.python import with_python
from tests.containers.recipes import recipe
from tests.control_planes.pods import condition
from tests.controllers.relayed import list_groups, wait_for
from tools.third_party.jobset import JobSet
from tools.third_party.trainer import Trainer, load_trainer_manifests

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.needs("containerd", "coredns", "helm"),
    pytest.mark.needs("jobset", "trainer"),
]
TRAIN_JOBS = "/apis/trainer.kubeflow.org/v1alpha1/namespaces/default/trainjobs"


@pytest.fixture(scope="module")
def source(relayed):
    """The cluster where TrainJobs are created, with Trainer's runtime for PyTorch."""
    plane = relayed.planes["source"]
    controllers = [JobSet(plane), Trainer(plane)]

    async def start():
        for each in controllers:
            await each.__aenter__()
        [runtime] = load_trainer_manifests("runtimes/torch_distributed.yaml")
        [job] = runtime["spec"]["template"]["spec"]["replicatedJobs"]
        pod = job["template"]["spec"]["template"]
        pod["spec"] = with_python(pod["spec"])
        await plane.apply([runtime])

    try:
        asyncio.run(start())
        yield plane
    finally:
        for each in controllers:
            each.close()


async def test_the_kubeflow_trainer_recipe_runs_successfully_in_another_cluster(relayed, source):
    await source.apply(recipe("trainer"))

    def is_complete(found):
        return condition(found, "Complete").get("status") == "True"

    await wait_for(relayed, f"{TRAIN_JOBS}/torch", is_complete)

    first = "job-name=torch-node-0,batch.kubernetes.io/job-completion-index=0"
    assert await source.kubectl("logs", "-l", first) == f"sum: {1 + 2}\n"
    assert len((await list_groups(relayed))["JobSet/torch"]) == 3
