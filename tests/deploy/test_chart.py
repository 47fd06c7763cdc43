"""The Helm chart installs the same objects that `mcs manifests` prints."""

import asyncio
import json
import re
import sys

import click
import pytest
import yaml
from click.testing import CliRunner

from mcs.commands import agent, relay, scheduler, ui
from mcs.commands.manifests import manifests
from tests.deploy.charts import environment, helm, objects, printed, rendered, webhooks
from tests.deploy.monitoring import ALERTS, DASHBOARD
from tests.docs.pages import blocks
from tools.cluster.controlplane import ControlPlane
from tools.packaging.chart.__main__ import CHART, generate_chart_files
from tools.packaging.chart.values import OPTIONS_WITHOUT_VALUE, generate_values_schema
from tools.polling import eventually

GITOPS_PAGE = "installation/helm.md"
ROLES = {"source": ["--source"], "target": ["--target"], "source,target": []}
# This maps chart values to the equivalent options of `mcs manifests agent`.
SWITCHES = {
    "agent.foreignCertificate=true": ["--foreign-certificate"],
    "agent.apiServer={10.0.0.1/32,10.0.0.2/32}": [
        *("--api-server", "10.0.0.1/32", "--api-server", "10.0.0.2/32")
    ],
    "agent.reservablePercent=0": ["--reservable-percent", "0"],
    "agent.natsSecret=": ["--nats-secret", ""],
    "relay.enabled=true,relay.replicas=3": ["--relay"],
    "serviceMonitor=true,proxySecret=proxy,agent.queryGroup={a@example.com,system:b}": [
        *("--service-monitor", "--proxy-secret", "proxy"),
        *("--query-group", "a@example.com", "--query-group", "system:b"),
    ],
    "foreignEgressPolicy=true": ["--foreign-egress-policy"],
    "domain=example.com,nats=nats://a:4222": ["--domain", "example.com", "--nats", "nats://a:4222"],
}


def test_chart_matches_the_output_of_make_chart():
    for path, text in generate_chart_files().items():
        assert (CHART / path).read_text() == text, path


@pytest.mark.parametrize("command", [agent.agent, relay.relay, scheduler.scheduler, ui.ui])
def test_every_option_is_a_chart_value_or_explicitly_excluded(command):
    schema = json.loads(generate_values_schema())
    process = schema["properties"][command.name]["properties"]
    known = {
        *process,
        *process["options"]["properties"],
        *json.loads(generate_values_schema())["properties"],
    }
    fixed = {"--namespace", "--metrics-port", "--log-format", "--node-address"}
    fixed |= {"--cluster", "--relay", "--stand-in-image"}
    for option in command.params:
        words = option.opts[0][2:].split("-")
        name = words[0] + "".join(word.capitalize() for word in words[1:])
        assert isinstance(option, click.Option)
        assert name in known or option.opts[0] in {*OPTIONS_WITHOUT_VALUE, *fixed}, option.opts


@pytest.mark.needs("helm")
def test_chart_passes_helm_lint():
    assert "0 chart(s) failed" in helm("lint", "--strict", str(CHART), "--set", "agent.cluster=c1")


@pytest.mark.needs("helm")
@pytest.mark.parametrize("roles", ROLES)
def test_chart_renders_the_same_agent_objects_as_mcs_manifests(roles):
    alone = [{each} for each in SWITCHES]
    for chosen in (set(), *alone, *(SWITCHES.keys() - each for each in alone), set(SWITCHES)):
        switches = [each for each in SWITCHES if each in chosen]
        options = [*ROLES[roles], *(word for each in switches for word in SWITCHES[each])]
        wanted = printed("agent", "--cluster", "c1", "--replicas", "3", *options)
        found = rendered(
            "agent.cluster=c1", f"agent.roles={{{roles}}}", "agent.replicas=3", *switches
        )
        assert found == wanted, switches


@pytest.mark.needs("helm")
@pytest.mark.parametrize("process", ["scheduler", "ui"])
@pytest.mark.parametrize("bare", [True, False])
def test_chart_renders_the_same_scheduler_and_ui_objects_as_mcs_manifests(process, bare):
    options = [] if bare else ["--service-monitor", "--nats-secret", ""]
    switches = () if bare else ("serviceMonitor=true", f"{process}.natsSecret=")
    only = ("agent.enabled=false", f"{process}.enabled=true")

    assert rendered(*only, *switches) == printed(process, *options)


@pytest.mark.needs("helm")
@pytest.mark.parametrize("roles", ROLES)
def test_chart_shares_namespaces_as_mcs_manifests_does_and_keeps_them_on_uninstall(roles):
    values = f"agent.cluster=c1,agent.roles={{{roles}}},agent.shareNamespace={{ml,ci}}"
    text = helm("template", "mcs", str(CHART), "--namespace=mcs-system", f"--set={values}")
    shared = ("--share-namespace", "ml", "--share-namespace", "ci")
    wanted = CliRunner().invoke(manifests, ["agent", "--cluster=c1", *ROLES[roles], *shared]).output

    def list_namespaces(manifests_text):
        items = yaml.safe_load_all(manifests_text)
        found = {each["metadata"]["name"]: each for each in items if each["kind"] == "Namespace"}
        return [found[name]["metadata"] for name in ("ml", "ci")]

    assert ("Deployment", "mcs-system", "mcs-relay") in objects(text)
    assert objects(text) == objects(wanted)
    kept = {"annotations": {"helm.sh/resource-policy": "keep"}}
    assert list_namespaces(text) == [each | kept for each in list_namespaces(wanted)]


@pytest.mark.needs("helm")
def test_chart_accepts_the_values_of_a_release_that_had_no_relay():
    """`helm upgrade --reuse-values` does not add the defaults of new values."""
    found = rendered("agent.cluster=c1", "relay=null", "agent.shareNamespace=null")

    assert found == rendered("agent.cluster=c1")


@pytest.mark.needs("helm")
def test_the_relay_can_have_a_longer_grace_period():
    values = "relay.enabled=true", "relay.terminationGracePeriodSeconds=3600"

    relay = rendered("agent.cluster=c1", *values)["Deployment", "mcs-system", "mcs-relay"]

    assert relay["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] == 3600


@pytest.mark.needs("helm")
def test_the_query_server_keeps_its_defaults_in_an_older_release_and_can_be_turned_off():
    only = ("agent.enabled=false", "scheduler.enabled=true")
    stopped = rendered(*only, "queryServer.replicas=0")

    assert rendered(*only, "queryServer=null") == rendered(*only)
    assert stopped["Deployment", "mcs-system", "mcs-query-server"]["spec"]["replicas"] == 0


@pytest.mark.needs("helm")
@pytest.mark.parametrize("priority_class", ["platform", ""])
def test_pod_values_extend_the_linux_selector_and_replace_the_priority_class(priority_class):
    values = f"pod.nodeSelector.pool=system,pod.priorityClassName={priority_class}"
    found = rendered("agent.cluster=c1", values)

    pod = found["Deployment", "mcs-system", "mcs-agent"]["spec"]["template"]["spec"]
    assert pod["nodeSelector"] == {"kubernetes.io/os": "linux", "pool": "system"}
    assert pod["priorityClassName"] == priority_class


@pytest.mark.needs("helm")
def test_chart_passes_options_as_environment_variables():
    found = rendered(
        *("agent.cluster=c1", "agent.options.joinedNetwork={c2,c3}", "agent.options.heartbeat=2.5"),
        *("scheduler.enabled=true", "scheduler.options.logLimit=2000000"),
        *("scheduler.options.reserveAfter=1h 30m", "scheduler.options.lostAfter=PT2M"),
    )

    agent, scheduler = environment(found, "agent"), environment(found, "scheduler")
    assert agent["MCS_JOINED_NETWORK"] == "c2 c3"
    assert agent["MCS_HEARTBEAT"] == "2.5"
    assert scheduler["MCS_LOG_LIMIT"] == "2000000"
    assert (scheduler["MCS_RESERVE_AFTER"], scheduler["MCS_LOST_AFTER"]) == ("1h 30m", "PT2M")


@pytest.mark.needs("helm")
@pytest.mark.parametrize(
    ("value", "named"),
    [
        ("agent.clutser=c1", "clutser"),
        ("agent.cluster=C_1", "/agent/cluster"),
        ("agent.options.heartbaet=3", "heartbaet"),
        ("scheduler.options.lostAfter=3", "minimum: got 3, want 10"),
        ("scheduler.options.reserveAfter=1M", "reserveAfter"),
        ("scheduler.options.rehearse=binpack", "rehearse"),
        ("nats=nats://user:password@nats", "/nats"),
        ("domain=a'b", "/domain"),
    ],
)
def test_invalid_chart_value_is_rejected_with_an_error_that_names_it(value, named):
    with pytest.raises(AssertionError, match=named):
        rendered("agent.cluster=c1", value)


@pytest.mark.needs("helm")
def test_chart_requires_a_cluster_name_for_the_agent():
    with pytest.raises(AssertionError, match=r"set agent\.cluster to the name"):
        rendered()


@pytest.mark.needs("helm")
def test_chart_includes_the_alerts_and_the_dashboard():
    found = rendered("agent.cluster=c1", "alerts=true", "dashboard=true")

    assert found["PrometheusRule", "mcs-system", "mcs"]["spec"] == yaml.safe_load(
        ALERTS.read_text()
    )
    dashboard = found["ConfigMap", "mcs-system", "mcs-dashboard"]
    assert dashboard["metadata"]["labels"]["grafana_dashboard"] == "1"
    assert json.loads(dashboard["data"]["mcs.json"]) == json.loads(DASHBOARD.read_text())


def find_gitops_example(is_wanted):
    """Return the only YAML document on the GitOps page for which `is_wanted` is true."""
    documents = [each for text in blocks(GITOPS_PAGE, "yaml") for each in yaml.safe_load_all(text)]
    [found] = filter(is_wanted, documents)
    return found


def find_argo_cd_application(cluster):
    return find_gitops_example(
        lambda each: (
            each.get("kind") == "Application" and each["metadata"]["name"] == f"mcs-{cluster}"
        )
    )["spec"]


@pytest.mark.needs("helm")
@pytest.mark.parametrize("has_scheduler", [True, False])
def test_the_argo_cd_example_installs_an_agent_and_optionally_a_scheduler(tmp_path, has_scheduler):
    application = find_argo_cd_application("prod-a")
    chart, secrets = application["sources"]
    if not has_scheduler:
        del chart["helm"]["valuesObject"]["scheduler"]
    values = tmp_path / "values.yaml"
    values.write_text(yaml.safe_dump(chart["helm"]["valuesObject"]))

    found = objects(helm("template", str(CHART), "--namespace=mcs-system", f"--values={values}"))

    assert environment(found, "agent")["MCS_CLUSTER"] == application["destination"]["name"]
    assert environment(found, "relay")["MCS_NATS"] == "tls://nats.example.com:4222"
    assert (("Deployment", "mcs-system", "mcs-scheduler") in found) == has_scheduler
    assert secrets["path"] == "mcs-secrets/prod-a"


def test_chart_uses_no_helm_feature_that_argo_cd_handles_differently():
    for template in (CHART / "templates").iterdir():
        found = re.findall(r"\blookup\b|\.Capabilities|helm\.sh/hook", template.read_text())
        assert not found, template


@pytest.mark.needs("helm")
def test_with_cert_manager_the_chart_sets_webhook_paths_but_no_ca_bundles():
    found = rendered("agent.cluster=c1", "agent.foreignCertificate=true")
    configuration = found["MutatingWebhookConfiguration", None, "mcs-elected-pods"]
    clients = [each["clientConfig"] for each in configuration["webhooks"]]

    # The last webhook answers queries, and gets its path from an administrator.
    assert all("path" in each["service"] for each in clients[:-1])
    assert not any("caBundle" in each for each in clients)


@pytest.mark.needs("helm")
@pytest.mark.kubernetes
@pytest.mark.parametrize("server_side", ["false", "true"])
async def test_the_cert_controller_causes_no_drift_from_the_chart(tmp_path, server_side):
    """The GitOps page promises that the default values need no ignore rules."""
    manifest = tmp_path / "mcs.yaml"
    values = "--set=agent.cluster=c1,scheduler.enabled=true,ui.enabled=true"
    manifest.write_text(helm("template", str(CHART), "--namespace=mcs-system", values))
    options = (f"--server-side={server_side}", f"--filename={manifest}")
    async with ControlPlane("drift") as plane:
        await plane.add_nodes(1)
        await plane.kubectl("create", "namespace", "mcs-system")
        await plane.kubectl("apply", *options)
        await plane.kubectl("--namespace=mcs-system", "rollout", "status", "deployment")
        await run_cert_controller(plane)
        registered = await webhooks(plane)

        assert all(each["clientConfig"]["service"]["path"] for each in registered)
        assert await plane.kubectl("diff", *options) == ""
        await plane.kubectl("apply", *options)
        assert await webhooks(plane) == registered


async def list_all_objects(plane):
    """Return the names of all objects in the cluster, except for Events."""
    listed = await plane.kubectl("api-resources", "--verbs=list", "--output=name")
    kinds = ",".join(sorted(set(listed.split()) - {"events", "events.events.k8s.io"}))
    found = await plane.kubectl("get", kinds, "--all-namespaces", "--output=name")
    return set(found.split())


@pytest.mark.needs("helm")
@pytest.mark.kubernetes
async def test_helm_upgrade_keeps_ca_bundles_and_uninstall_keeps_only_the_claim_hold_policy():
    async with ControlPlane("chart") as plane:
        await plane.add_nodes(1)
        before = await list_all_objects(plane)

        async def release(*arguments):
            where = (f"--kubeconfig={plane.kubeconfig}", "--namespace=mcs-system")
            await asyncio.to_thread(helm, *arguments, *where, "--wait", "--timeout=60s")
            if arguments[0] == "install":
                await list_custom_resources(plane)

        agent = ("mcs", str(CHART), "--set=agent.cluster=c1")
        await release("install", *agent, "--create-namespace", "--set=scheduler.enabled=true")
        await run_cert_controller(plane)
        await release("upgrade", *agent, "--set=agent.roles={source}", "--set=agent.replicas=1")
        deployments = await plane.api.items("/apis/apps/v1/namespaces/mcs-system/deployments")
        trusted = [each["clientConfig"].get("caBundle") for each in await webhooks(plane)]
        await release("uninstall", "mcs")
        # The upgrade deleted the CRDs of a target, but Helm does not wait until they are gone.
        # After a timeout, the conditions in the output show what has delayed the deletion.
        columns = "NAME:.metadata.name,CONDITIONS:.status.conditions"
        await eventually(
            lambda: plane.kubectl("get", "crds", f"--output=custom-columns={columns}"),
            accept=lambda table: "admiralty.io" not in table,
        )
        # A new release must adopt the policy that the first one has left behind.
        await release("install", *agent)
        await release("uninstall", "mcs")
        await plane.kubectl("delete", "namespace", "mcs-system")

        assert {
            each["metadata"]["name"]: each["status"]["readyReplicas"] for each in deployments
        } == {
            "mcs-agent": 1,
            "mcs-cert-controller": 1,
        }
        assert len(trusted) == 9
        assert all(trusted), "the upgrade removed the CA bundles of the webhooks"
        kept = {
            f"{kind}.admissionregistration.k8s.io/mcs-claim-hold"
            for kind in ("validatingadmissionpolicy", "validatingadmissionpolicybinding")
        }
        assert await list_all_objects(plane) == before | kept


async def list_custom_resources(plane):
    """List the objects of every CRD, so that the API server initializes the CRD's storage.

    If a CRD is deleted before its storage is initialized, it can stay Terminating for five minutes.
    In a real cluster, controllers list the objects soon after the installation.
    """
    for each in await plane.api.items("/apis/apiextensions.k8s.io/v1/customresourcedefinitions"):
        await plane.kubectl("get", each["metadata"]["name"], "--all-namespaces")


async def run_cert_controller(plane):
    """Run `mcs cert-controller` until every webhook has a CA bundle.

    The test runs the controller itself, because KWOK nodes do not run containers.
    """
    login = await plane.kubeconfig_for("mcs-system/mcs-cert-controller")
    controller = await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", "mcs", "cert-controller", f"--kubeconfig={login}", "--cluster=c1")
    )
    try:
        await eventually(
            lambda: webhooks(plane),
            accept=lambda found: all("caBundle" in each["clientConfig"] for each in found),
        )
    finally:
        controller.terminate()
        await controller.wait()
