"""`mcs check -n` derives each ability from the labels and the TenancyPolicy of two clusters."""

import json
import shlex

import msgspec
import pytest

from mcs.install.checks.consent.abilities import ABILITIES, check_abilities
from mcs.install.checks.consent.facts import ConsentFacts
from mcs.install.checks.consent.report import format_consent_report
from mcs.kubernetes.kinds import MetadataOnlyObject, Namespace, PriorityClass, Service
from mcs.kubernetes.objects.tenancy import TenancyPolicy, build_opening_labels
from mcs.kubernetes.volumes.kinds import StorageClass
from mcs.names import OPEN_NAMESPACE
from mcs.names import SOURCE_LABELS as FROM
from mcs.names import TARGET_LABELS as TO
from mcs.text.styled_text import to_plain_text
from tests.docs.pages import sections, table


def build(kind, name, labels=None, **fields):
    data = {"metadata": {"name": name, "labels": labels}, **fields}
    return msgspec.json.decode(json.dumps(data), type=kind)


def labeled(labels):
    return {"namespace": build(Namespace, "ml", OPEN_NAMESPACE | labels)}


def policy(**entry):
    return {"policy": build(TenancyPolicy, "default", spec={"sources": {"ALL": entry}})}


def on_demand(**template):
    return policy(namespaces={"patterns": ["m*"], **template}) | {"namespace": None}


def classes(labels=None, **fields):
    return {"priority_classes": [build(PriorityClass, "high", labels, value=9, **fields)]}


def accounts(labels=None):
    return {"accounts": [build(MetadataOnlyObject, "runner", labels)]}


def check(source, target):
    usual = labeled({}) | {"has_relay": True, "may_exec": False}
    clusters = [
        ConsentFacts(name="c1", context="one", roles=["source"], **usual | source),
        ConsentFacts(name="c2", context="two", roles=["target"], **usual | target),
    ]
    return {each.ability: each for each in check_abilities("ml", clusters)}


NO_RELAY = {"has_relay": False}
SHARED, ELSEWHERE = labeled({TO + "ALL": "all"}), labeled({TO + "c3": "all"})
LENT, DENIED = accounts({TO + "c2": "enabled"}), {FROM + "ALL": "disabled"}
STORED = labeled({"volumes.multicluster-scheduler/c2": "enabled"})
DISKS = {"storage_classes": [build(StorageClass, "fast", provisioner="disks")]}


@pytest.mark.parametrize(
    ("ability", "source", "target", "state", "text"),
    [
        ("pods", {}, {}, "granted", FROM + "ALL=enabled"),
        ("pods", {}, labeled(DENIED), "missing", FROM + "c1=enabled --overwrite"),
        ("pods", {}, labeled(DENIED), "missing", "missing  c2: the namespace does not"),
        ("pods", {}, labeled(DENIED), "missing", "c1 (granted): namespace label"),
        ("pods", {"error": "timeout"}, {}, "unknown", "c1: timeout"),
        ("pods", ELSEWHERE, {}, "missing", TO + "c2=all"),
        ("pods", ELSEWHERE | NO_RELAY, {}, "missing", "allow only"),
        ("pods", SHARED, NO_RELAY, "missing", "mcs install two --relay"),
        ("pods", LENT, NO_RELAY, "partial", "runner"),
        ("pods", {}, on_demand(), "granted", "TenancyPolicy"),
        ("pods", {}, on_demand(maxCount=1) | {"creators": ["c1"]}, "missing", "maxCount"),
        ("pods", {}, on_demand() | labeled(DENIED), "missing", "does not accept"),
        ("pods", {}, labeled(build_opening_labels("c1")), "missing", "no longer matches"),
        ("pods", {}, policy(limits={"pods": 0}), "missing", "0 pods"),
        ("pods", {}, policy(limits={"cpu": "x"}), "missing", "invalid"),
        ("pods", {}, policy(limits={"cpu": "8"}), "granted", "cpu=8"),
        ("pods", {}, classes(DENIED, globalDefault=True), "partial", "priorityclass high"),
        ("exec", {}, {"may_exec": None, "exec_reason": "forbidden"}, "unknown", "forbidden"),
        ("exec", {}, on_demand(allowExec=True), "granted", "allowExec"),
        ("services", SHARED | NO_RELAY, {}, "missing", "mcs install one --relay"),
        ("services", SHARED, {"error": "timeout"}, "unknown", "c2: timeout"),
        ("services", SHARED | {"services": [build(Service, "db")]}, {}, "partial", "service db"),
        ("source-accounts", labeled({TO + "c2": "services"}), {}, "missing", TO + "c2=all"),
        ("source-accounts", LENT, {}, "partial", "runner"),
        ("target-accounts", accounts(), {}, "partial", "create serviceaccount runner"),
        ("target-accounts", accounts(), accounts({FROM + "c1": "enabled"}), "granted", "runner"),
        ("new-volumes", STORED, DISKS | policy(storage={"classes": ["*"]}), "granted", "fast"),
        ("new-volumes", STORED, DISKS | policy(storage={"classes": ["x"]}), "missing", "patch"),
        ("target-volumes", {}, {"claims": [build(MetadataOnlyObject, "a")]}, "missing", "pvc a"),
        ("priorities", {}, classes(DENIED | {FROM + "c1": "enabled"}), "granted", "all"),
        ("priorities", {}, classes() | on_demand(priorityClasses=[]), "partial", '["high"]'),
        ("priorities", {}, policy(preemptible=True), "partial", "mcs-guest"),
        ("scale-up", {}, policy(nodePools=[]), "missing", "no pool"),
    ],
)
def test_the_report_shows_the_state_and_its_cause(ability, source, target, state, text):
    result = check(source, target)[ability]

    assert result.state == state
    assert text in "\n".join(map(to_plain_text, format_consent_report("ml", [result])))


def test_a_command_for_the_tenancy_policy_keeps_inherited_limits_and_affects_one_source():
    result = check(STORED, DISKS | policy(storage={"classes": [], "limit": "1Ti"}))["new-volumes"]
    (command,) = result.findings[-1][1].commands

    sources = json.loads(shlex.split(command)[-1])["spec"]["sources"]
    assert sources == {"c1": {"storage": {"classes": ["fast"], "limit": "1Ti"}}}


def test_the_manual_has_one_row_for_each_ability():
    rows = table(sections("administration/multi-tenancy.md", 2)["What each cluster grants"])

    assert [row[0].strip("`") for row in rows] == list(ABILITIES)
