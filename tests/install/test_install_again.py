"""A later `mcs install` keeps what it does not name, on an API server that tracks field managers.

No pod runs, so the steps that wait for pods or connect to NATS are skipped.
"""

import asyncio
import datetime as dt
import json
import shutil
from contextlib import nullcontext
from unittest.mock import AsyncMock, Mock

import pytest
import yaml

import mcs
from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.errors import BadSettings
from mcs.install import install as installation
from mcs.install import nats, nats_rollout
from mcs.install.kept_access import GRANTED_ANNOTATION
from mcs.install.uninstall import uninstall
from mcs.kubernetes.objects.service_address import ServiceAddress
from mcs.names import EXEC_ROLE, SOURCE_LABELS, TARGET_LABELS
from tests.install.given_values import parse_options
from tools.cluster.controlplane import ControlPlane

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak, pytest.mark.in_order]

# The policy imitates GKE: https://github.com/bitnami/sealed-secrets/pull/1892
CLUSTER = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: warden}
spec:
  matchConstraints:
    resourceRules:
    - apiGroups: [rbac.authorization.k8s.io]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [clusterrolebindings]
  validations:
  - expression: object.subjects.all(s, s.name != 'system:authenticated')
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: warden}
spec: {policyName: warden, validationActions: [Deny]}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: disks, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: example.com/disks
"""
POD = "/spec/template/spec"
KINDS = "deployments,statefulsets,services,networkpolicies,pdb,serviceaccounts"


@pytest.fixture(scope="module")
def plane():
    made = ControlPlane("again")
    try:
        asyncio.run(made.start())
        asyncio.run(made.apply(yaml.safe_load_all(CLUSTER)))
        yield made
    finally:
        made.close()


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    return CredentialsFolder(tmp_path_factory.mktemp("nats"))


@pytest.fixture
def install(plane, folder, monkeypatch):
    """Return a function that installs mcs and returns the warnings."""
    monkeypatch.setenv("KUBECONFIG", str(plane.kubeconfig))
    context = yaml.safe_load(plane.kubeconfig.read_text())["contexts"][0]["name"]
    waits = ("wait_for_workloads", "wait_for_replaced_pods", "wait_for_clusters_to_join")
    for name in (*waits, "create_streams", "run_test_pods"):
        monkeypatch.setattr(installation, name, AsyncMock(return_value=set()))
    monkeypatch.setattr(nats_rollout, "wait_for_workloads", AsyncMock())
    for name in ("wait_for_reload", "_is_reachable"):
        monkeypatch.setattr(nats, name, AsyncMock())
    monkeypatch.setattr(installation, "warn_about_platforms_afterwards", lambda *_: nullcontext())
    monkeypatch.setattr("mcs.install.layout.connect_as_operator", Mock(side_effect=BadSettings))
    monkeypatch.setattr(
        nats,
        "find_load_balancer_address",
        lambda service: ServiceAddress("127.0.0.2", service["spec"]["ports"][0]["port"]),
    )

    async def run(credentials=folder, values="", **options):
        progress, options = Mock(), parse_options(values, clusters=[f"c1={context}"], **options)
        await installation.install(options, credentials, progress)
        return "\n".join(call.args[0] for call in progress.warn.call_args_list)

    return run


async def read(plane, words):
    return json.loads(await plane.kubectl("get", *words.split(), "-ojson"))


async def patch(plane, words, changes):
    steps = [
        {"op": "remove" if value is None else "add", "path": path, "value": value}
        for path, value in changes.items()
    ]
    await plane.kubectl("patch", *words.split(), "--type=json", "-p", json.dumps(steps))


async def read_specs(plane):
    items = (await read(plane, f"{KINDS},mutatingwebhookconfigurations -A"))["items"]
    return {
        (each["kind"], each["metadata"]["name"]): each | {"metadata": None, "status": None}
        for each in items
    }


def update(folder, **changes):
    folder.update(dt.datetime.now(dt.UTC), **changes)


async def test_a_cluster_that_forbids_bindings_for_all_users_can_bind_a_group(plane, install):
    assert "agent.queryGroup" in await install()

    await install(query_groups=["developers"])
    assert "agent.queryGroup" not in await install()
    binding = await read(plane, "clusterrolebinding mcs-queries")
    assert [each["name"] for each in binding["subjects"]] == ["developers"]


async def test_a_deleted_binding_for_queries_stays_deleted(plane, install):
    await plane.kubectl(
        "delete", "validatingadmissionpolicy/warden", "clusterrolebinding/mcs-queries"
    )

    assert "warden" not in await install()
    assert "mcs-queries" not in await plane.kubectl("get", "clusterrolebindings")


async def test_repeated_values_do_not_restore_the_binding_for_queries(plane, install):
    values = "agent.queryGroup={developers}"
    await install(values=values)
    await plane.kubectl("delete", "clusterrolebinding/mcs-queries")

    assert "agent.queryGroup=null" in await install(values=values)
    assert "mcs-queries" not in await plane.kubectl("get", "clusterrolebindings")

    await install(values="agent.queryGroup=null")
    await install(values=values)
    assert "mcs-queries" in await plane.kubectl("get", "clusterrolebindings")


async def test_the_port_the_proxy_and_a_chosen_host_are_kept(plane, folder, install):
    with pytest.raises(BadSettings, match="no Secret mcs-system/proxy"):
        await install(proxy_secret="proxy")
    variable = "--from-literal=HTTPS_PROXY=http://127.0.0.1:1"
    await plane.kubectl("-n", "mcs-system", "create", "secret", "generic", "proxy", variable)
    update(folder, server_hosts=["127.0.0.3"])

    await install(nats_port=443, proxy_secret="proxy")
    await install(relay=True)

    specs = await read_specs(plane)
    assert [each["port"] for each in specs["Service", "nats"]["spec"]["ports"]] == [443]
    for name in ("mcs-agent", "mcs-relay", "mcs-scheduler", "mcs-query-server"):
        (container,) = specs["Deployment", name]["spec"]["template"]["spec"]["containers"]
        assert container["envFrom"] == [{"secretRef": {"name": "proxy"}}]
        assert {"name": "MCS_NATS", "value": "tls://127.0.0.3:443"} in container["env"]
    await install(proxy_secret="")
    assert "secretRef" not in str(await read_specs(plane))


async def test_changes_of_administrators_and_platforms_are_kept(plane, folder, install):
    container = f"{POD}/containers/0"
    excluded = {"key": "control-plane", "operator": "NotIn", "values": ["true"]}
    selector = (await read(plane, "mutatingwebhookconfigurations"))["items"][0]
    expressions = selector["webhooks"][0]["namespaceSelector"].get("matchExpressions", [])
    for words, changes in {
        "-n mcs-nats statefulset nats": {
            f"{container}/resources/limits/memory": "4Gi",
            f"{container}/image": "mirror.test/nats:2",
            f"{POD}/priorityClassName": None,
        },
        "-n mcs-nats service nats": {"/spec/type": "NodePort"},
        "-n mcs-system deployment mcs-agent": {
            f"{POD}/nodeSelector/pool": "system",
            f"{container}/livenessProbe/failureThreshold": 20,
        },
        "-n mcs-system networkpolicy mcs-agent": {"/spec/egress": [{"ports": [{"port": 443}]}]},
        "-n mcs-system networkpolicy mcs-scheduler": {"/spec/egress": None},
        "-n mcs-system pdb mcs-agent": {"/spec/maxUnavailable": None, "/spec/minAvailable": 1},
        "-n mcs-system serviceaccount mcs-agent": {"/imagePullSecrets": [{"name": "dockercfg"}]},
        f"mutatingwebhookconfiguration {selector['metadata']['name']}": {
            "/webhooks/0/namespaceSelector/matchExpressions": [*expressions, excluded]
        },
    }.items():
        await patch(plane, words, changes)
    await plane.kubectl("-n", "mcs-system", "set", "env", "deploy/mcs-agent", "MCS_NATS=wss://a")
    changed = await read_specs(plane)
    # mcs depends on this field, so the command must repair it.
    await patch(plane, "-n mcs-system service mcs-agent", {"/spec/selector": {"broken": "yes"}})

    await install()
    await install()
    await nats.update_nats_server(folder, Mock())

    assert await read_specs(plane) == changed


async def test_an_unchanged_default_follows_the_version_of_mcs(plane, install, monkeypatch):
    monkeypatch.setattr("mcs.deployment.workloads.POD_PLACEMENT", {"nodeSelector": {"new": "a"}})

    await install()

    scheduler = await read(plane, "-n mcs-system deployment mcs-scheduler")
    assert scheduler["spec"]["template"]["spec"]["nodeSelector"] == {"new": "a"}


async def read_pod(plane, name="mcs-agent", kind="Deployment"):
    return (await read_specs(plane))[kind, name]["spec"]["template"]["spec"]


async def test_values_override_earlier_edits_and_survive_a_rerun_and_an_upgrade(
    plane, folder, install, monkeypatch
):
    await install(
        values="pod.nodeSelector.pool=mcs,pod.tolerations[0].operator=Exists,agent.replicas=3,"
        "agent.clusterLabels.a=1,agent.options.heartbeat=2,agent.resources.limits.memory=2Gi,"
        "agent.apiServer={10.0.0.0/28},agent.refuseWhileAway=true,foreignEgressPolicy=true,"
        "natsServer.image=other.test/nats:2,ui.options.logLevel=debug,dashboard=true"
    )
    specs = await read_specs(plane)
    assert (await read_pod(plane))["nodeSelector"]["pool"] == "mcs"
    assert "other.test" in str(await read_pod(plane, "nats", "StatefulSet"))
    assert specs["NetworkPolicy", "mcs-agent"]["spec"]["policyTypes"] == ["Ingress"]

    await install()
    await nats.update_nats_server(folder, Mock())
    assert await read_specs(plane) == specs

    upgraded = str(specs).replace(mcs.IMAGE, "mcs:9")
    monkeypatch.setattr(mcs, "IMAGE", "mcs:9")
    await install()
    assert str(await read_specs(plane)) == upgraded


async def test_a_later_edit_is_kept_and_a_dry_run_shows_it(plane, folder, install):
    await plane.kubectl("-n", "mcs-system", "set", "env", "deploy/mcs-agent", "MCS_HEARTBEAT=3")
    await install()
    options = parse_options("dashboard=false", clusters=[folder.server_kube_context])

    plan = await installation.render_install_manifests(options, folder)

    assert "# c1: agent.options.heartbeat: 3 (unchanged)\n" in plan
    assert "# c1: ui.options" not in plan
    assert "# c1: dashboard: true -> false\n" in plan
    assert "# c1: delete ConfigMap mcs-system/mcs-dashboard\n" in plan


async def test_a_new_component_gets_earlier_values_and_values_can_be_removed(plane, install):
    await install(values="ui.enabled=true")
    pod = await read_pod(plane, "mcs-ui")
    assert pod["tolerations"] == [{"operator": "Exists"}]
    assert {"name": "MCS_LOG_LEVEL", "value": "debug"} in pod["containers"][0]["env"]

    await install(
        values="ui.enabled=false,dashboard=null,pod.tolerations=null,agent.replicas=null,"
        "agent.options.heartbeat=null,agent.apiServer=null,agent.refuseWhileAway=null,"
        "relay.enabled=false"
    )

    specs, pod = await read_specs(plane), await read_pod(plane)
    assert not {"mcs-ui", "mcs-relay"} & {name for _, name in specs}
    assert specs["Deployment", "mcs-agent"]["spec"]["replicas"] == 2
    assert {"name": "MCS_HEARTBEAT"} in pod["containers"][0]["env"]
    assert not any(each in str(specs) for each in ("tolerations'", "ipBlock", "MCS_REFUSE"))
    assert "mcs-dashboard" not in await plane.kubectl("-n", "mcs-system", "get", "configmaps")
    await plane.kubectl("wait", "--for=delete", "namespace/mcs-system-stand-ins", "--timeout=2m")


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ("alerts=true", "lacks the CRDs of Prometheus Operator"),
        ("domain=example.com", "cannot change domain"),
        ("agent.enabled=false", "First run: mcs uninstall"),
        ("scheduler.enabled=false", "needs a scheduler"),
        ("natsServer.enabled=false", "needs a NATS server"),
    ],
)
async def test_values_that_would_break_the_installation_are_refused(install, values, message):
    with pytest.raises(BadSettings, match=message):
        await install(values=values)


@pytest.mark.parametrize("name", ["recorded", "older"])
async def test_revoked_namespace_access_stays_revoked(plane, folder, install, name):
    async def read_access():
        labels = (await read(plane, f"namespace {name}"))["metadata"]["labels"]
        return labels, await plane.kubectl("-n", name, "get", "rolebindings", "-oname")

    update(folder, add=[NatsMember(NatsRole.CLUSTER, each) for each in ("c2", "c3")])
    await install(shared=[name])
    shared = await read_access()
    await plane.kubectl("label", "namespace", name, f"{SOURCE_LABELS}c2-", f"{TARGET_LABELS}c3-")
    await plane.kubectl("-n", name, "delete", "rolebinding", EXEC_ROLE)
    if name == "older":
        await plane.kubectl("annotate", "namespace", name, f"{GRANTED_ANNOTATION}-")
    restricted = await read_access()

    assert "stays restricted" in await install(shared=[name])
    await install(open=[name])
    assert "stays restricted" in await install(values=f"agent.shareNamespace={{{name}}}")
    with pytest.raises(BadSettings, match="needs the relay"):
        await install(values="relay.enabled=false")
    assert await read_access() == restricted

    await plane.kubectl("annotate", "--overwrite", "namespace", name, f"{GRANTED_ANNOTATION}=")
    await install(shared=[name])
    assert await read_access() == shared


async def test_removing_the_source_role_deletes_the_virtual_nodes(plane, install):
    metadata = {"name": "mcs-c2", "labels": {"virtual-kubelet.io/provider": "mcs"}}
    await plane.apply([{"apiVersion": "v1", "kind": "Node", "metadata": metadata}])

    await install(values="agent.roles={target}")

    assert "mcs-c2" not in await plane.kubectl("get", "nodes")


async def test_another_folder_neither_replaces_the_ca_nor_gets_deleted(folder, install, tmp_path):
    other = CredentialsFolder(tmp_path)
    with pytest.raises(BadSettings, match="credentials are not in"):
        await install(other)
    update(other)
    with pytest.raises(BadSettings, match="does not belong"):
        await uninstall([folder.server_kube_context], other, Mock(), delete_pods=False)
    other.save_server_location(folder.server_kube_context, "")
    with pytest.raises(BadSettings, match="no longer has"):
        await nats.update_nats_server(other, Mock())


async def test_an_outdated_copy_of_the_folder_is_refused(folder, install, tmp_path):
    ann, bob = (NatsMember(NatsRole.OPERATOR, name) for name in ("ann", "bob"))
    await install()
    update(folder, add=[ann])
    outdated = CredentialsFolder(shutil.copytree(folder.path, tmp_path / "copy"))
    update(folder, add=[bob], remove=[ann])
    await install()

    with pytest.raises(BadSettings, match=r"lock out operator bob, and restore .* operator ann"):
        await install(outdated)


async def test_removed_members_stay_removed(folder, install):
    auditor = NatsMember(NatsRole.AUDITOR, "default")
    update(folder, remove=[auditor])
    await install()
    assert auditor not in folder.list_members()

    update(folder, remove=[NatsMember(NatsRole.CLUSTER, "c1")])
    with pytest.raises(BadSettings, match="mcs nats add c1"):
        await install()
