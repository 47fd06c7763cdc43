"""One connection on each path through the relays, between clusters with different Service ranges.

The soak tests in test_source_services, test_identity and test_stand_ins cover each path in depth.
"""

import asyncio

import pytest

from mcs.names import TARGET_LABELS
from tests.containers.python import with_python
from tests.containers.served_pods import (
    SOURCE,
    TARGET,
    build_pod,
    build_server,
    build_service,
    fetch,
    list_stand_ins,
    run_clusters,
    wait_for,
    wait_until_ready,
)
from tools.cluster.controlplane import KubectlFailed
from tools.installation import parts

pytestmark = [pytest.mark.kubernetes, pytest.mark.needs("containerd", "coredns")]


@pytest.fixture(scope="module")
def federation():
    with run_clusters(roles={SOURCE: "--source", TARGET: "--target"}) as started:
        asyncio.run(start_remote_pod(started))
        yield started


async def start_remote_pod(federation):
    """Start the server `remote`, which has kubectl and an account that only the source has."""
    source = federation.planes[SOURCE]
    await source.kubectl("label", "namespace/default", f"{TARGET_LABELS}{TARGET}=all")
    await source.kubectl("create", "serviceaccount", "worker")
    pod, kubectl = (
        build_pod("remote", build_server("remote")),
        parts.locate("kubernetes")["kubectl"],
    )
    pod["spec"]["serviceAccountName"] = "worker"
    pod["spec"]["volumes"] = [{"name": "kubectl", "hostPath": {"path": str(kubectl)}}]
    pod["spec"]["containers"][0]["volumeMounts"] = [{"name": "kubectl", "mountPath": "/kubectl"}]
    # kubectl needs the host's shared libraries, which `with_python` mounts.
    pod["spec"] = with_python(pod["spec"])
    await source.apply([build_service("client"), build_service("remote"), pod])
    await wait_until_ready(federation, "remote")


async def run_in_remote_pod(federation, *command):
    """Run a command, and repeat it while kube-proxy may still lack the rules of a new Service."""
    return await wait_for(
        federation,
        f"the output of {command}",
        lambda: federation.planes[TARGET].kubectl(
            "exec", f"{SOURCE}-default-remote", "--", *command
        ),
        ignoring=(KubectlFailed,),
        interval_s=1,
    )


async def test_a_remote_pod_reaches_a_service_of_its_source(federation):
    assert await run_in_remote_pod(federation, "wget", "-qO-", "http://client") == "client\n"


async def test_a_remote_pod_uses_the_api_server_of_its_source_with_its_own_account(federation):
    output = await run_in_remote_pod(federation, "/kubectl", "auth", "whoami")

    [pod] = await wait_until_ready(federation, "remote")
    assert "system:serviceaccount:default:worker" in output
    assert pod["metadata"]["uid"] in output


async def test_a_client_reaches_a_remote_pod_through_its_stand_in(federation):
    [pod] = await wait_until_ready(federation, "remote")
    [stand_in] = await list_stand_ins(federation, pod)

    assert pod["status"]["podIP"] == stand_in["status"]["podIP"]
    await wait_for(
        federation,
        "a response of the remote pod",
        lambda: fetch(federation, "remote"),
        accept=lambda lines: lines == ["remote"],
    )
