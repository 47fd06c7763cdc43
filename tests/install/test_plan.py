"""Running `mcs install` again changes the settings given as options, and keeps all others."""

import msgspec
import pytest

import mcs
from mcs.admission.registration import SECRET_PATHS_ANNOTATION
from mcs.commands.cli_support.label_and_pool_options import pop_label_and_pool_edits
from mcs.errors import BadSettings
from mcs.install.changes import compare_settings
from mcs.install.option_checks import list_option_warnings, resolve_edited_clusters
from mcs.install.plan import InstallOptions, annotate_image_id, build_cluster_manifests
from mcs.install.sites import InstallationSite
from mcs.kubernetes.status.rollout import ReplicatedWorkload

NEW = InstallationSite("c1", "arn:aws:eks:c1", None)
AGENT, SCHEDULER = "mcs-agent", "mcs-scheduler"


def build_options(site, labels=(), pools=(), **options):
    edits = pop_label_and_pool_edits({"labels": labels, "pools": pools})
    sites = [site, InstallationSite("c2", "c2", None)]
    return InstallOptions(clusters=(), edits=resolve_edited_clusters(edits, sites), **options)


def plan(site=NEW, sites=(), **options):
    """Return the Deployments that `mcs install` would apply, by name."""
    options = build_options(site, **options)
    objects = build_cluster_manifests(
        site, options, url="n", scheduler=True, ui=True, known=(), sites=sites
    )
    return {each["metadata"]["name"]: each for each in objects if each["kind"] == "Deployment"}


def to_site(deployments):
    """Return a cluster in which these Deployments are installed."""
    return NEW._replace(deployments=msgspec.convert(deployments, dict[str, ReplicatedWorkload]))


def get_container(deployment):
    return deployment["spec"]["template"]["spec"]["containers"][0]


def get_variables(deployment):
    return {each["name"]: each.get("value") for each in get_container(deployment)["env"]}


def add_variables(deployment, **variables):
    """Add variables as `kubectl set env` does."""
    get_container(deployment)["env"] += [{"name": k, "value": v} for k, v in variables.items()]


def list_changes(site, **options):
    comparisons = compare_settings(site, plan(site, **options).values())
    return [each.describe() for each in comparisons if each.is_change]


def test_an_install_without_options_leaves_the_installed_deployments_unchanged():
    installed = plan(
        image="example.com/mcs:1",
        replicas=3,
        policy={
            "score": "binpack",
            "reserve_after_s": 0,
            "fair_sharing": False,
            "weights": {"a": 2},
        },
        labels=["price=3"],
        pools=["auto=any"],
        reservable_percent=0,
    )

    assert plan(to_site(installed)) == installed
    assert list_changes(to_site(installed)) == []


def test_a_weight_changes_only_its_own_team():
    site = to_site(plan(policy={"weights": {"a": 2, "a/ml": 3, "b": 4}}))
    policy = {"fair_sharing": True, "weights": {"a": 1, "b": 5}}

    assert get_variables(plan(site, policy=policy)[SCHEDULER])["MCS_WEIGHT"] == "a/ml=3 b=5"
    assert [line.partition(": ")[2] for line in list_changes(site, policy=policy)] == [
        "scheduler.policy.weights.a: 2 -> <none>",
        "scheduler.policy.weights.b: 4 -> 5",
        "scheduler.policy.fairSharing: <none> -> true",
    ]


def test_manual_changes_of_the_deployments_are_kept():
    installed = plan()
    add_variables(installed[AGENT], MCS_POOL="auto=any", MCS_LABEL="price=3")
    installed[SCHEDULER]["spec"]["replicas"] = 5
    container = get_container(installed[SCHEDULER])
    container |= {"image": "patched:1", "resources": {"limits": {"memory": "4Gi"}}}
    container["args"] += ["--score", "spread"]
    container["env"].append({"name": "MCS_BACKOFF", "valueFrom": {"configMapKeyRef": {"key": "k"}}})
    next(each for each in container["env"] if each["name"] == "MCS_LOG_FORMAT")["value"] = "plain"

    assert plan(to_site(installed)) == installed


def test_a_deployment_that_was_scaled_to_zero_is_started_again():
    installed = plan(replicas=3)
    installed[SCHEDULER]["spec"]["replicas"] = 0

    assert list_changes(to_site(installed)) == ["c1: replicas of mcs-scheduler: 0 -> 3"]


def test_a_query_server_that_was_scaled_to_zero_stays_off_despite_the_replicas_option():
    installed = plan()
    installed["mcs-query-server"]["spec"]["replicas"] = 0

    assert list_changes(to_site(installed), replicas=1) == [
        "c1: replicas of mcs-scheduler: 2 -> 1",
        "c1: replicas of mcs-agent: 2 -> 1",
    ]


def test_only_the_named_labels_pools_and_policy_values_change():
    installed = plan(policy={"lost_after_s": 60}, pools=["a=any", "b=4cpu,max=1"])
    add_variables(installed[AGENT], MCS_LABEL="price=3  tier=gold country=de in/val/id")
    site = to_site(installed)
    options = {
        "policy": {"score": "spread"},
        "labels": ["price=4", "tier-", "spot=", "c2:country=fr", "in/val/id-"],
        "pools": ["a-", "arn:aws:eks:c1:c=8cpu , max=2, gpu=yes:NoSchedule"],
    }

    changed = plan(site, **options)

    agent, scheduler = get_variables(changed[AGENT]), get_variables(changed[SCHEDULER])
    assert agent["MCS_LABEL"] == "price=4 country=de spot="
    assert agent["MCS_POOL"] == "b=4cpu,max=1 c=8cpu,max=2,gpu=yes:NoSchedule"
    assert (scheduler["MCS_SCORE"], scheduler["MCS_LOST_AFTER"]) == ("spread", "60")
    assert list_changes(site, **options) == [
        "c1: scheduler.policy.score: auto -> spread",
        "c1: label price: 3 -> 4",
        "c1: label tier: gold -> <none>",
        'c1: label in/val/id: "" -> <none>',
        "c1: node pool a: any -> <none>",
        'c1: label spot: <none> -> ""',
        "c1: node pool c: <none> -> 8cpu,max=2,gpu=yes:NoSchedule",
    ]


@pytest.mark.parametrize("labels", [["c1:price=1", "price=2"], ["price-", "c1:price=1"]])
def test_a_value_for_one_cluster_overrides_a_value_for_all_clusters(labels):
    assert get_variables(plan(labels=labels)[AGENT])["MCS_LABEL"] == "price=1"


def test_removing_the_last_label_applies_an_empty_variable():
    """Server-side apply does not remove an omitted variable that kubectl has written."""
    changed = plan(to_site(plan(labels=["price=3"])), labels=["price-"])

    assert get_variables(changed[AGENT])["MCS_LABEL"] == ""


def test_changing_a_setting_from_a_container_argument_or_a_config_map_is_refused():
    installed = plan()
    get_container(installed[SCHEDULER])["args"].append("--score=spread")
    get_container(installed[AGENT])["env"].append({"name": "MCS_LABEL", "valueFrom": {}})

    with pytest.raises(BadSettings, match=r"--score in c1, .* container argument"):
        plan(to_site(installed), policy={"score": "binpack"})
    with pytest.raises(BadSettings, match="reads MCS_LABEL from a ConfigMap"):
        plan(to_site(installed), labels=["price-"])


def test_an_upgrade_replaces_the_default_image_but_refuses_to_replace_a_custom_image(monkeypatch):
    default, chosen = to_site(plan()), to_site(plan(image="example.com/mcs:1"))
    monkeypatch.setattr(mcs, "IMAGE", "example.org/mcs:9.0.0")

    assert {get_container(each)["image"] for each in plan(default).values()} == {mcs.IMAGE}
    with pytest.raises(BadSettings, match="another version of mcs installed: pass --image"):
        plan(chosen)
    assert {get_container(each)["image"] for each in plan(chosen, image="a:9").values()} == {"a:9"}


def test_a_new_cluster_and_a_new_component_get_the_installed_image():
    first, second = to_site(plan(image="a:1")), to_site(plan(image="b:1"))

    assert get_container(plan(sites=[NEW, first])[AGENT])["image"] == "a:1"
    assert get_container(plan(second, [first, second], relay=True)["mcs-relay"])["image"] == "b:1"
    with pytest.raises(BadSettings, match=r"different images \(a:1, b:1\)"):
        plan(sites=[first, second, NEW])


def test_a_label_for_a_cluster_that_the_command_does_not_name_is_refused():
    with pytest.raises(BadSettings, match="cluster 'c3', but the command names only c1, c2"):
        plan(labels=["c3:price=3"])


def test_options_that_have_no_effect_cause_warnings():
    site = to_site(plan(labels=["price=3"]))
    options = build_options(
        site, ["price-", "prize-"], ["price-"], policy={"score": "spread+prefer:c1,c9"}
    )

    assert list(list_option_warnings(options, [site], ["c1"])) == [
        "There is no label prize to remove in c1",
        "There is no node pool price to remove in c1",
        "The policy prefers c9, but the federation has no such cluster yet",
    ]


def test_adding_the_image_id_annotation_keeps_the_other_pod_annotations():
    (agent,) = annotate_image_id([plan()[AGENT]], "sha256:1")

    annotations = agent["spec"]["template"]["metadata"]["annotations"]
    assert annotations == {**SECRET_PATHS_ANNOTATION, "checksum/image": "sha256:1"}
