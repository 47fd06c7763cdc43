"""A real KubeRay in one cluster, and the processes of a real Ray that compute in another one."""

import asyncio
import json

import pytest

from tests.containers.python import with_python
from tests.containers.recipes import recipe
from tests.control_planes.pods import ELECT, path
from tests.controllers.relayed import describe_pods, list_groups, wait_for
from tools.installation.python_tools import locate_python
from tools.third_party.kuberay import KubeRay

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.needs("containerd", "coredns", "ray"),
    pytest.mark.needs("kuberay"),
]
RAY_JOBS = "/apis/ray.io/v1/namespaces/default/rayjobs"
SUM = f"sum: {sum(n * n for n in range(100))}"
# Ray needs 40 s of CPU time to start.
LIMIT_S = 600.0
# By default, Ray gives up on its dashboard after 30 s, which a busy machine exceeds.
DASHBOARD_TIMEOUT = {"name": "RAY_DASHBOARD_SUBPROCESS_MODULE_WAIT_READY_TIMEOUT", "value": "300"}


class ResolvingKubeRay(KubeRay):
    """A KubeRay operator that uses the cluster's DNS, as it would in a pod."""

    def _process(self):
        process, servers = super()._process(), str(self.plane.folder / "resolv.conf")
        script = 'mount --bind "$0" /etc/resolv.conf && exec "$@"'
        private = ["unshare", "--mount", "--propagation=private", "sh", "-c", script, servers]
        process.command = [*private, *process.command]
        return process


def build_ray_job(name, submitter_annotations):
    """Return the recipe's RayJob, whose containers have this machine's Ray."""
    # The head and the workers share a template through a YAML alias, which JSON expands.
    [job] = json.loads(json.dumps(recipe("kuberay")))
    job["metadata"]["name"], cluster = name, job["spec"]["rayClusterSpec"]
    # This is KubeRay's default submitter, which would lack the mounts of the test's images.
    image = cluster["headGroupSpec"]["template"]["spec"]["containers"][0]["image"]
    submitter = {"restartPolicy": "Never", "containers": [{"name": "submitter", "image": image}]}
    job["spec"]["submitterPodTemplate"] = {
        "metadata": {"annotations": submitter_annotations},
        "spec": submitter,
    }
    cluster["headGroupSpec"]["template"]["spec"]["containers"][0]["env"] = [DASHBOARD_TIMEOUT]
    groups = (cluster["headGroupSpec"], *cluster["workerGroupSpecs"])
    for template in (job["spec"]["submitterPodTemplate"], *(each["template"] for each in groups)):
        template["spec"] = with_python(template["spec"], str(locate_python("ray").parents[1]))
    return job


@pytest.fixture(autouse=True)
def _delete_ray_clusters(relayed):
    """Free the node after a failure too, because it has room for only one Ray cluster."""
    yield
    asyncio.run(relayed.planes["source"].kubectl("delete", "rayclusters", "--all"))


@pytest.mark.parametrize("is_submitter_elected", [False, True], ids=["plain", "elected"])
async def test_the_ray_recipe_runs_successfully_in_another_cluster(relayed, is_submitter_elected):
    source, name = relayed.planes["source"], "elected" if is_submitter_elected else "plain"

    def has_ended(found):
        return found.get("status", {}).get("jobDeploymentStatus") in ("Complete", "Failed")

    async with ResolvingKubeRay(source):
        await source.apply([build_ray_job(name, {ELECT: ""} if is_submitter_elected else {})])
        status = (await wait_for(relayed, f"{RAY_JOBS}/{name}", has_ended, LIMIT_S))["status"]
        assert status.get("jobStatus") == "SUCCEEDED", (status, await describe_pods(relayed))
        # An earlier pod of the submitter may have failed (Ray issue 63202).
        selected = f"labelSelector=job-name={name}&fieldSelector=status.phase=Succeeded"
        [submitter] = await source.api.items(f"{path('default')}?{selected}")
        printed = await source.kubectl("logs", submitter["metadata"]["name"])
        await source.kubectl("delete", "rayjob", name)

    assert SUM in printed
    members = (await list_groups(relayed))[f"RayCluster/{status['rayClusterName']}"]
    assert len(members) >= 3
    assert (submitter["metadata"]["name"] in members) == is_submitter_elected
