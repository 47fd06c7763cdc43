"""One option of `mcs install` gives remote pods their Services, their identity and an address.

All components run as pods with the manifests that users get. The tests build on each other.
"""

import pytest
import yaml

from tools.polling import eventually

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.soak,
    pytest.mark.needs("containerd", "coredns"),
    pytest.mark.in_order,
]

KUBECTL = "kubectl --context kind-c1 --namespace ml"
REMOTE = (
    "--annotations multicluster.admiralty.io/elect= "
    "--annotations multicluster.admiralty.io/clustername=kind-c2"
)
TOKEN = "/var/run/secrets/kubernetes.io/serviceaccount/token"


async def succeed(clusters, command):
    code, output = await clusters.run(command)
    assert code == 0, output
    return output


async def fetch(clusters, pod, url):
    """Wait until a pod can download the page of a web server, and return the page."""
    outputs = []

    async def try_fetch():
        code, output = await clusters.run(f"{KUBECTL} exec {pod} -- timeout 5 wget -q -O - {url}")
        outputs.append(output)
        return output if code == 0 else ""

    return await eventually(try_fetch, what=f"{url} from {pod}", details=lambda: outputs[-1])


async def test_remote_and_local_pods_reach_each_other_through_services(clusters):
    await succeed(clusters, "mcs install kind-c1 kind-c2 --share-namespace ml")
    await succeed(clusters, f"{KUBECTL} create serviceaccount worker")
    account = """--overrides '{"spec": {"serviceAccountName": "worker"}}'"""
    await succeed(clusters, f"{KUBECTL} run local --image web --port 80 --expose")
    await succeed(
        clusters, f"{KUBECTL} run remote --image web --port 80 --expose {REMOTE} {account}"
    )
    await succeed(clusters, f"{KUBECTL} wait pod local remote --for condition=Ready --timeout 3m")

    assert await fetch(clusters, "remote", "http://local") == "it works\n"
    assert await fetch(clusters, "local", "http://remote") == "it works\n"


async def test_the_remote_pod_has_a_token_that_the_source_accepts(clusters):
    token = await succeed(clusters, f"{KUBECTL} exec remote -- cat {TOKEN}")
    review = await clusters.planes["c1"].api.create(
        "/apis/authentication.k8s.io/v1/tokenreviews", {"spec": {"token": token}}
    )

    assert review["status"]["user"]["username"] == "system:serviceaccount:ml:worker"


async def test_mcs_check_accepts_the_installation(clusters):
    assert "checks passed" in await succeed(clusters, "mcs check")


async def test_a_later_installation_without_options_keeps_the_relay(clusters):
    text = await succeed(clusters, "mcs install kind-c1 kind-c2 --dry-run")

    names = [(each["kind"], each["metadata"]["name"]) for each in yaml.safe_load_all(text)]
    assert names.count(("Deployment", "mcs-relay")) == 2


async def test_uninstall_removes_the_relay_the_stand_ins_and_the_consent(clusters):
    await succeed(clusters, "mcs uninstall kind-c1 kind-c2 --delete-pods")

    for left in (await clusters.objects()).values():
        assert not [each for each in left if "mcs" in each or "multicluster" in each]
