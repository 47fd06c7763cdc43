"""Pods with resource claims run in a cluster that has the devices."""

import pytest

from tests.control_planes.placement_waits import runs, waits
from tests.control_planes.pods import path, pod
from tests.support.manifests import made

pytestmark = pytest.mark.kubernetes

API = "resource.k8s.io/v1"


async def test_a_pod_with_a_resource_claim_runs_only_in_a_cluster_where_the_device_is_free(
    federation, namespace
):
    source, target = federation.planes["c1"], federation.planes["c2"]
    if API not in await target.kubectl("api-versions"):
        pytest.skip("resource claims need Kubernetes 1.34")
    driver = f"{namespace}.example.com"
    selector = {"cel": {"expression": f'device.driver == "{driver}"'}}
    offered = {
        "driver": driver,
        "nodeName": "node-1",
        "pool": {"name": "node-1", "generation": 1, "resourceSliceCount": 1},
        "devices": [{"name": "gpu-0"}],
    }
    await target.apply(
        [
            made("DeviceClass", driver, api=API, spec={"selectors": [selector]}),
            made("ResourceSlice", driver, api=API, spec=offered),
        ]
    )
    request = {"name": "gpu", "exactly": {"deviceClassName": driver}}
    template = {"spec": {"devices": {"requests": [request]}}}
    claims = [{"name": "gpu", "resourceClaimTemplateName": "one-gpu"}]
    asks = {"container": {"resources": {"claims": [{"name": "gpu"}]}}, "resourceClaims": claims}

    await source.apply([made("ResourceClaimTemplate", "one-gpu", namespace, API, spec=template)])
    await source.apply([pod("first", namespace=namespace, **asks)])
    await runs(federation, namespace, "c2", "first")
    await source.apply([pod("second", namespace=namespace, cluster="c2", **asks)])
    await waits(federation, namespace, f"deviceclass.resource.kubernetes.io/{driver}", "second")

    (claim,) = await target.api.items(f"/apis/{API}/namespaces/{namespace}/resourceclaims")
    assert claim["status"]["allocation"]["devices"]["results"][0]["device"] == "gpu-0"
    delegate = await target.api.get(path(namespace, f"c1-{namespace}-first"))
    assert delegate["spec"]["nodeName"] == "node-1"

    await source.kubectl("delete", "pod", "first", "-n", namespace, "--wait=false")
    await runs(federation, namespace, "c2", "second")
    await target.kubectl("delete", f"deviceclass/{driver}", f"resourceslice/{driver}")
