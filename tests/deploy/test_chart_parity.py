"""`mcs install` and the Helm chart accept the same values, and turn them into the same objects."""

import json

import pytest
import yaml

from mcs.commands.install import install
from mcs.deployment.values.chart import get_value
from mcs.deployment.values.validation import list_value_names
from mcs.errors import BadSettings
from mcs.install.nats_rollout import build_nats_manifests
from mcs.install.plan import build_cluster_manifests
from mcs.install.shared_storage import build_storage_policy
from mcs.install.site_values import apply_values, describe_object
from mcs.install.sites import InstallationSite, parse_cluster_argument
from mcs.names import ALL_SOURCES, DEFAULT_DOMAIN, Keys
from tests.deploy.charts import helm
from tests.install.given_values import parse_options
from tools.packaging.chart.__main__ import CHART

SCHEMA = json.loads((CHART / "values.schema.json").read_text())
COMPONENTS = ("agent", "relay", "scheduler", "queryServer", "ui")
SWITCHES = [f"{each}.enabled" for each in ("agent", "relay", "scheduler", "ui", "natsServer")]
BASE = ("agent.cluster=c1,agent.openNamespace={ml}", *(f"{each}=true" for each in SWITCHES))
POLICY = (
    *(r"score=prefer:a\,b", "reserveAfter=0", "lostAfter=61", "stuckAfter=62", "restartAfter=63"),
    *("growAfter=64", "growWithin=65", "backoff=66", "backoffMax=67"),
)
POD = (
    "affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].topologyKey=zone",
    *("imagePullSecrets[0].name=pull", r"nodeSelector.example\.com/pool=a", "priorityClassName=b"),
    *("tolerations[0].operator=Exists", "topologySpreadConstraints[0].maxSkew=1"),
)
AGENT = (
    *("cluster=c2", "foreignCertificate=true", "refuseWhileAway=true", "apiServer={10.0.0.0/28}"),
    *("shareNamespace={ml,ci}", "openNamespace={a,b}", "shareStorage=true", "roles={source}"),
    *("roles={target}", "reservablePercent=0", "queryGroup={a,system:b}", "skipVolumePolicy=true"),
    *("clusterLabels.spot=true", "nodePools.a={4cpu, max=2}"),
)
AGENT_OPTIONS = (
    *("nodeCertificateSigner=none", "nodeCertificate=/a", "nodeKey=/b", "joinedNetwork={a,b}"),
    *("clusterDomain=a.b", "tokenRenewal=5m", "pool={b=any}", "label={a=1}", "heartbeat=2.5"),
    "logBudget=2000000",
)
SAMPLES = [
    *("image=a/b:1", "nats=wss://a", "proxySecret=proxy", "domain=example.com", "alerts=true"),
    *("serviceMonitor=true", "foreignEgressPolicy=true", "dashboard=true"),
    *(f"{each}=false" for each in SWITCHES),
    *(f"{group}.{each}" for group in ("pod", "natsServer.pod") for each in POD),
    *(f"agent.{each}" for each in AGENT),
    *(f"agent.options.{each}" for each in AGENT_OPTIONS),
    *(f"scheduler.{group}.{each}" for group in ("policy", "options") for each in POLICY),
    *("scheduler.policy.fairSharing=false", "scheduler.policy.weights.a/ml=3"),
    *(f"scheduler.options.{each}" for each in ("snapshotEvery=0", "keep=7d", "logLimit=9")),
    "scheduler.options.holdSchema=20",
    *("relay.terminationGracePeriodSeconds=99", "relay.options.clusterDns={10.0.0.10}"),
    *("relay.options.peerConnections={100,a=5}", "relay.options.peerBandwidth={8}"),
    *("ui.options.listen=127.0.0.1:1", "queryServer.replicas=0", "agent.resources.limits=null"),
    *(f"{each}.replicas=3" for each in ("agent", "relay", "scheduler")),
    *("agent.natsSecret=own", "scheduler.natsSecret=", "ui.natsSecret=own"),
    *(f"{each}.options.logLevel=debug" for each in COMPONENTS),
    *(f"{each}.resources.requests.cpu=2" for each in (*COMPONENTS, "natsServer")),
    *("natsServer.image=mirror/nats:2", "natsServer.port=443", "natsServer.openshift=true"),
]


def normalize(objects):
    """Index objects by name, without the annotations in which each tool keeps its own records."""
    found = {describe_object(each): each for each in json.loads(json.dumps(objects))}
    # Helm creates the namespace of a release itself.
    found.pop("Namespace mcs-system", None)
    for each in found.values():
        if each["kind"] in {"Deployment", "Namespace"}:
            each["metadata"].pop("annotations", None)
        if each["kind"] == "Deployment":
            (container,) = each["spec"]["template"]["spec"]["containers"]
            default = {"name": "MCS_DOMAIN", "value": DEFAULT_DOMAIN}
            container["env"] = {item["name"]: item for item in container["env"] if item != default}
    return found


def render_chart(*assignments):
    sets = (f"--set={each}" for each in (*BASE, *assignments))
    text = helm("template", str(CHART), "--namespace=mcs-system", *sets)
    return normalize(list(yaml.load_all(text, yaml.CSafeLoader)))


def render_installer(*assignments):
    """Build the installer's objects. `tests/install/test_layout.py` tests where components go."""
    options = parse_options(*BASE, *assignments)
    site = InstallationSite(*parse_cluster_argument(options.clusters[0]), None)
    site = apply_values(site, options)
    scheduler, ui, nats = (get_value(options.values, each) for each in SWITCHES[2:])
    objects = build_cluster_manifests(
        site, options, url=get_value({}, "nats"), scheduler=scheduler, ui=ui, known=[ALL_SOURCES]
    )
    if nats:
        objects += build_nats_manifests(site.values, port=options.nats_port or 4222)
    if options.share_storage and "target" in site.roles:
        objects.append(build_storage_policy(Keys(site.domain), [ALL_SOURCES]))
    return normalize(objects)


def test_every_value_of_the_chart_has_a_sample():
    named = [each.partition("=")[0].partition("[")[0] + "." for each in SAMPLES]

    missing = [
        name
        for name in list_value_names(SCHEMA)
        if not any(each.startswith(f"{name}.") for each in named)
    ]

    assert missing == ["global"]


def test_every_option_of_the_installer_has_a_value():
    keys = {name.rpartition(".")[2].lower() for name in list_value_names(SCHEMA)}
    renamed = {"--target-only": "roles", "--nats-port": "port", "--weight": "weights"}
    flags = {each.opts[-1] for each in install.params}

    lacking = {each for each in flags if renamed.get(each, each.replace("-", "")) not in keys}

    assert lacking - {"--help"} == {"clusters", "--values", "--set", "--nats-dir", "--dry-run"}


def test_the_schema_uses_only_keywords_that_the_installer_validates():
    def list_keywords(schema):
        yield from schema
        nested = map(schema.get, ("items", "propertyNames", "additionalProperties", "not"))
        for each in filter(None, (*nested, *schema.get("properties", {}).values())):
            yield from list_keywords(each)

    assert set(list_keywords(SCHEMA)) == {
        *("$schema", "description", "type", "enum", "not", "const", "pattern", "maxLength"),
        *("minimum", "maximum", "items", "minItems", "uniqueItems", "properties"),
        *("additionalProperties", "propertyNames", "maxProperties"),
    }


@pytest.mark.needs("helm")
@pytest.mark.parametrize("sample", SAMPLES)
def test_a_value_changes_the_objects_in_the_same_way(sample):
    objects = render_installer(sample)

    assert objects == render_chart(sample)
    assert objects != render_installer()


@pytest.mark.needs("helm")
@pytest.mark.parametrize("roles", ["source", "target", "target,source"])
def test_all_values_together_give_the_same_objects(roles):
    samples = [*(each for each in SAMPLES if ".enabled" not in each), f"agent.roles={{{roles}}}"]

    assert render_installer(*samples) == render_chart(*samples)


@pytest.mark.needs("helm")
@pytest.mark.parametrize(
    "sample",
    [
        *("agent.clutser=a", "agent.cluster=C_1", f"agent.cluster={'a' * 60}", "alerts=1"),
        *("agent.replicas=0", "agent.replicas=10", "agent.replicas=true", "agent.roles=source"),
        *("agent.roles={}", "agent.roles={source,source}", "agent.roles={sink}", "nats=a:b@c"),
        *("agent.nodePools.a={4cpu}", "agent.clusterLabels.-a=1", "scheduler.policy.score=best"),
        *(r"agent.clusterLabels.cluster\.clusterset\.k8s\.io=a", "pod.hostNetwork=true", "alerts"),
    ],
)
def test_both_reject_an_invalid_value(sample):
    with pytest.raises(AssertionError, match="Error"):
        render_chart(sample)
    with pytest.raises(BadSettings):
        render_installer(sample)
