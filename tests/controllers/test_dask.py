"""Dask's real operator in one cluster, and processes that compute in another one."""

import asyncio

import pytest

from tests.containers.python import with_python
from tests.containers.recipes import recipe
from tests.containers.runs import LIMIT_S
from tools.cluster.api import Api
from tools.installation.python_tools import locate_python
from tools.process.free_ports import reserve_port
from tools.process.processes import Process

pytestmark = [pytest.mark.kubernetes, pytest.mark.needs("containerd", "coredns", "dask")]
CHART = "dask_kubernetes/operator/deployment/helm/dask-kubernetes-operator"
JOBS = "/apis/kubernetes.dask.org/v1/namespaces/default/daskjobs"


@pytest.fixture(scope="module")
def federation(containers):
    """Provide a federation with Dask's operator in the source."""
    plane, interpreter, lease = containers.planes["source"], locate_python("dask"), reserve_port()
    [packages] = interpreter.parents[1].glob("lib/python*/site-packages")
    for file in sorted((packages / CHART / "crds").glob("*.yaml")):
        asyncio.run(plane.apply(file.read_text()))
    health = Api(f"http://127.0.0.1:{lease.port}", plane.folder)
    operator = containers.extra["dask"] = Process(
        "dask",
        [
            *(interpreter, "-m", "kopf", "run", "-m", "dask_kubernetes.operator.controller"),
            *("--all-namespaces", f"--liveness={health.url}/healthz"),
        ],
        log=plane.folder / "dask.log",
        ready=lambda: health.answers("/healthz"),
        environment={"KUBECONFIG": str(plane.kubeconfig)},
    )
    asyncio.run(operator.start())
    yield containers
    operator.kill()
    lease.release()


async def test_the_dask_recipe_completes_its_job_successfully(federation):
    [job] = recipe("dask")
    cluster = job["spec"]["cluster"]["spec"]
    for part in (cluster["scheduler"], cluster["worker"], job["spec"]["job"]):
        part["spec"] = with_python(part["spec"], str(locate_python("dask").parents[1]))
    source = federation.planes["source"]
    await source.apply([job])

    def is_successful(found):
        return found.get("status", {}).get("jobStatus") == "Successful"

    await source.api.wait(f"{JOBS}/squares", is_successful, LIMIT_S)

    assert await source.kubectl("logs", "squares-runner") == "328350\n"
