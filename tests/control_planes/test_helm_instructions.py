"""Runs the commands of the pages on Helm, plain YAML and certificates, as a user types them.

The clusters have real kubelets, volumes and load balancers. Their registry serves the example image
name, so the address of NATS is the only value that the tests replace.
"""

import contextlib

import pytest

from tests.docs.pages import ROOT, read_page, sections
from tests.docs.walkthrough import follow
from tests.install.recorded_settings import read_recorded_settings, run_pod
from tools.cluster.fresh_clusters import FreshClusters
from tools.installation import parts
from tools.polling import eventually

pytestmark = [pytest.mark.soak, pytest.mark.kubernetes, pytest.mark.needs("containerd", "helm")]

HELM_PAGE = "installation/helm.md"
EXAMPLE_ADDRESS = "203.0.113.7"
NATS_STEPS = sections("installation/nats.md", level=2)["Run one server in Kubernetes"]
CLEAN_UP = "Delete the test pod"
CERTIFICATE_SECTIONS = (
    "Add or revoke credentials",
    "Replace leaked credentials",
    "Load changes into NATS",
    "Renew NATS certificates",
)


@contextlib.asynccontextmanager
async def start_clusters():
    """Start two empty clusters, and a shell that meets the prerequisites of the pages."""
    async with FreshClusters("prod-a", "prod-b") as clusters:
        (clusters.folder / "bin/helm").symlink_to(parts.locate("helm")["helm"])
        (clusters.folder / "deploy").symlink_to(ROOT / "deploy")
        # A reader gets the default number of replicas.
        del clusters.environment["MCS_REPLICAS"]
        for name in clusters.planes:
            await run(clusters, f"kubectl config rename-context kind-{name} {name}")
        yield clusters
        # The load balancer leaks the sockets of clients that are still connected when it stops.
        await run(clusters, "mcs uninstall prod-a prod-b")
        assert not (clusters.folder / ".config/mcs/nats").exists()


async def run(clusters, command):
    """Run a shell command, assert that it succeeds, and return its output."""
    code, output = await clusters.run(command)
    assert code == 0, f"$ {command}\n{output}"
    return output


async def follow_with_real_address(clusters, markdown):
    """Run the commands of a page with the address of the first cluster's load balancers."""
    await follow(clusters, markdown, {EXAMPLE_ADDRESS: clusters.planes["prod-a"].machine.host})


async def assert_test_pod_runs_in_prod_b(clusters):
    pods = "/api/v1/namespaces/ml/pods"
    [proxy] = await clusters.planes["prod-a"].api.items(pods)
    [delegate] = await clusters.planes["prod-b"].api.items(pods)

    assert (proxy["spec"]["nodeName"], proxy["status"]["phase"]) == ("mcs-prod-b", "Running")
    assert (delegate["spec"]["nodeName"], delegate["status"]["phase"]) == ("prod-b-node", "Running")
    labels = delegate["metadata"]["labels"]
    assert labels["multicluster.admiralty.io/proxy-uid"] == proxy["metadata"]["uid"]


async def test_the_helm_instructions_run_a_pod_of_one_cluster_in_the_other():
    installation, _, rest = read_page(HELM_PAGE).partition(CLEAN_UP)
    async with start_clusters() as clusters:
        await follow_with_real_address(clusters, NATS_STEPS + installation)

        await assert_test_pod_runs_in_prod_b(clusters)
        await follow_with_real_address(clusters, rest)
        await run(
            clusters,
            "helm --kube-context prod-b -n mcs-system upgrade mcs deploy/helm/mcs --reuse-values "
            "--set agent.shareStorage=true",
        )
        assert "classes" in await run(
            clusters, "kubectl --context prod-b get tenancypolicy -o yaml"
        )


async def test_helm_sets_changes_and_removes_the_policy_labels_and_pools():
    steps = sections(HELM_PAGE, level=2)
    helm = "helm --kube-context prod-a -n mcs-system {} mcs deploy/helm/mcs --wait"
    values = (
        "-f values.yaml --set agent.cluster=prod-a,scheduler.enabled=true,relay.replicas=1 "
        "--set agent.replicas=1,scheduler.replicas=1,queryServer.replicas=0 "
        "--set scheduler.policy.score=cheapest,scheduler.policy.reserveAfter=1h "
        "--set agent.clusterLabels.spot=true,agent.clusterLabels.price=1 "
        "--set 'agent.nodePools.a100={8xnvidia.com/gpu, 96cpu, max=8}'"
    )
    changes = (
        "--reset-then-reuse-values "
        "--set scheduler.policy.score=null,agent.clusterLabels.spot=null "
        "--set agent.clusterLabels.country=de,agent.nodePools.a100=null "
        "--set 'agent.nodePools.t4={4cpu,max=2}'"
    )
    async with start_clusters() as clusters:

        async def read_settings():
            policy, labels, pools = await read_recorded_settings(clusters)
            return policy.score, policy.reserve_after_s, labels.get("prod-a"), pools

        files, _, _ = steps["Install the chart"].partition("Install one Helm release")
        for markdown in (NATS_STEPS, steps["Create the Secrets"], files):
            await follow_with_real_address(clusters, markdown)

        await run(clusters, f"{helm.format('install')} {values}")
        installed = ("cheapest", 3600, {"price": "1", "spot": "true"}, {("prod-a", "a100"): 8})
        await eventually(read_settings, accept=installed.__eq__, timeout_s=90)

        # The upgrade must not switch mcs on again.
        await run(clusters, "mcs cluster off prod-a")
        await run(clusters, f"{helm.format('upgrade')} {changes}")
        for name in ("namespace/mcs-system", "mutatingwebhookconfiguration/mcs-elected-pods"):
            stored = await run(clusters, f"kubectl --context prod-a get {name} -o yaml")
            assert "switched-off" in stored
        await run(clusters, "mcs cluster on prod-a")
        upgraded = ("auto", 3600, {"country": "de", "price": "1"}, {("prod-a", "t4"): 2})
        await eventually(read_settings, accept=upgraded.__eq__, timeout_s=90)
        # No node has this label, so the pod can run only because its cluster has the label.
        await run_pod(clusters, "labeled", "prod-a", {"country": "de"})


async def test_the_plain_yaml_instructions_run_a_remote_pod_and_credentials_can_be_replaced():
    _, _, configuration = NATS_STEPS.partition("Wait until")
    manifests = sections("reference/older-forms.md", level=2)["Install with plain manifests"]
    test_pod, _, _ = sections(HELM_PAGE, level=2)["Run a test pod"].partition(CLEAN_UP)
    certificates = sections("administration/certificates.md", level=2)
    async with start_clusters() as clusters:
        kubectl, exposed = "kubectl --context prod-a", '{"spec": {"type": "LoadBalancer"}}'
        await run(clusters, f"mcs manifests nats | {kubectl} apply -f -")
        await run(clusters, f"{kubectl} -n mcs-nats patch service nats --patch '{exposed}'")
        for markdown in (configuration, manifests, test_pod):
            await follow_with_real_address(clusters, markdown)

        await assert_test_pod_runs_in_prod_b(clusters)
        for heading in CERTIFICATE_SECTIONS:
            await follow_with_real_address(clusters, certificates[heading])
        # The pod disappears only after the agent of prod-b has connected with its new credentials.
        await run(clusters, "kubectl --context prod-a -n ml delete pod hello --now --timeout 5m")
        # `mcs uninstall` keeps NATS for as long as another cluster has credentials.
        await run(clusters, "mcs nats remove prod-c")
