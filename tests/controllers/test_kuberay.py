"""A real KubeRay in one cluster, and the processes of a real Ray that compute in another one."""

import shlex

import pytest

from tests.containers.python import with_python
from tests.containers.recipes import allow_exec, recipe
from tests.control_planes.pods import path
from tools.cluster.cluster_dns import cluster_dns
from tools.installation.python_tools import locate_python
from tools.third_party.kuberay import KubeRay

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.needs("containerd", "coredns", "ray"),
    pytest.mark.needs("kuberay"),
]
RAY_CLUSTER = "/apis/ray.io/v1/namespaces/default/rayclusters/ray"
RAY_JOB = "/apis/ray.io/v1/namespaces/default/rayjobs/sum"
SUM = f"sum: {sum(n * n for n in range(100))}"
# Ray needs 40 s of CPU time to start.
LIMIT_S = 600.0


class Asking(KubeRay):
    """A KubeRay operator that reaches heads by ClusterIP Services, using the cluster's DNS."""

    def environment(self):
        return {"ENABLE_RAY_HEAD_CLUSTER_IP_SERVICE": "true"}

    def _process(self):
        process, servers = super()._process(), str(self.plane.folder / "resolv.conf")
        script = 'mount --bind "$0" /etc/resolv.conf && exec "$@"'
        private = ["unshare", "--mount", "--propagation=private", "sh", "-c", script, servers]
        process.command = [*private, *process.command]
        return process


def recipe_with_ray():
    """Return the recipe's RayCluster and Job, whose containers have this machine's Ray."""
    ray, job = recipe("kuberay")
    for each in (ray["spec"]["headGroupSpec"], *ray["spec"]["workerGroupSpecs"], job["spec"]):
        template = each["template"]
        template["spec"] = with_python(template["spec"], str(locate_python("ray").parents[1]))
    return ray, job


async def printed(plane, job):
    """Return the output of a Job's successful pod. An earlier pod may fail (Ray issue 63202)."""
    selected = f"labelSelector=job-name={job}&fieldSelector=status.phase=Succeeded"
    [pod] = await plane.api.items(f"{path('default')}?{selected}")
    return (await plane.kubectl("logs", pod["metadata"]["name"])).splitlines()


async def test_the_ray_recipe_runs_successfully_on_remote_workers(containers):
    """The head computes nothing. Its dashboard, half of Ray's processes, is left out."""
    source = containers.planes["source"]
    ray, job = recipe_with_ray()
    ray["spec"]["headGroupSpec"]["rayStartParams"]["include-dashboard"] = "false"

    def is_ready(found):
        return found.get("status", {}).get("state") == "ready"

    def succeeded(found):
        return found["status"].get("succeeded")

    async with KubeRay(source):
        await source.apply([ray])
        await source.api.wait(RAY_CLUSTER, is_ready, LIMIT_S)
        await source.apply([job])
        await source.api.wait(path("default", "squares", "jobs"), succeeded, LIMIT_S)
    assert SUM in await printed(source, "squares")
    await source.kubectl("delete", "raycluster/ray", "job/squares", "--cascade=foreground")


async def test_a_ray_job_succeeds_when_its_head_pod_runs_in_another_cluster(containers):
    source, target = containers.planes["source"], containers.planes["target"]
    await allow_exec(target)
    containers.extra["source-dns"] = cluster_dns(source)
    await containers.extra["source-dns"].start()
    ray, job = recipe_with_ray()
    submitter = job["spec"]["template"]
    [main] = submitter["spec"]["containers"]
    entrypoint = shlex.join([*main.pop("command"), *main.pop("args")])
    spec = {
        "entrypoint": entrypoint.replace('"ray://ray-head-svc:10001"', ""),
        "rayClusterSpec": ray["spec"],
        "submitterPodTemplate": submitter,
    }
    metadata = {"name": "sum", "namespace": "default"}

    def ended(found):
        return found.get("status", {}).get("jobDeploymentStatus") in ("Complete", "Failed")

    async with Asking(source):
        await source.apply([{**ray, "kind": "RayJob", "metadata": metadata, "spec": spec}])
        status = (await source.api.wait(RAY_JOB, ended, LIMIT_S))["status"]
    assert (status["jobDeploymentStatus"], status["jobStatus"]) == ("Complete", "SUCCEEDED"), status
    assert SUM in await printed(source, "sum")
