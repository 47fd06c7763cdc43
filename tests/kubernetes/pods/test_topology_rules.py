"""The event log gets the topology rules that relate the replicas of a workload to each other."""

import msgspec
import pytest

from mcs.errors import BadManifest
from mcs.events.constraints import HOSTNAME_LABEL, MAX_TOPOLOGY_RULES, TopologyRule
from mcs.kubernetes.pods.topology_rules import extract_topology_rules
from tests.support.topology_specs import LABELS, REGION, preferred, required, spread, term


def extract(spec, labels=LABELS):
    return extract_topology_rules(spec, "default", labels)


def test_a_rule_contains_a_digest_instead_of_the_labels():
    (rule,) = extract(spread(term(maxSkew=2, minDomains=3)))

    assert (rule.kind, rule.key, rule.max_skew, rule.min_domains) == ("spread", REGION, 2, 3)
    assert rule.selector
    assert b"payroll" not in msgspec.json.encode(rule)


def test_match_label_keys_separate_revisions_whether_or_not_the_api_server_merged_them():
    declared = term(matchLabelKeys=["revision", "absent"])
    merged = term(matchLabelKeys=["revision"])
    merged["labelSelector"]["matchExpressions"] = [
        {"key": "revision", "operator": "In", "values": ["7"]}
    ]

    assert extract(spread(declared)) == extract(spread(merged))
    assert extract(spread(declared)) != extract(spread(declared), LABELS | {"revision": "8"})
    assert extract(spread(term())) == extract(spread(term()), LABELS | {"revision": "8"})


@pytest.mark.parametrize(
    "spec",
    [
        spread(term(HOSTNAME_LABEL)),
        spread(term(app="other")),
        spread({"topologyKey": REGION}),
        required("podAntiAffinity", term(HOSTNAME_LABEL)),
        required("podAntiAffinity", term(namespaces=["other"])),
        required("podAntiAffinity", term(namespaceSelector={"matchLabels": {"team": "a"}})),
        required("podAntiAffinity", term(mismatchLabelKeys=["revision"])),
        preferred("podAffinity", term()),
    ],
)
def test_rules_about_single_nodes_or_other_pods_are_left_to_kube_scheduler(spec):
    assert extract(spec) == ()


@pytest.mark.parametrize("fields", [{"namespaces": ["default"]}, {"namespaceSelector": {}}])
def test_a_term_that_includes_the_pods_namespace_applies_to_its_replicas(fields):
    (rule,) = extract(required("podAntiAffinity", term(**fields)))

    assert (rule,) == extract(required("podAntiAffinity", term()))


def test_an_affinity_to_other_pods_has_no_selector():
    rules = extract(required("podAffinity", term(HOSTNAME_LABEL, app="cache")))

    assert rules == (TopologyRule(kind="affinity", key=HOSTNAME_LABEL),)


def test_preferred_rules_have_a_weight():
    spec = spread(term(), when="ScheduleAnyway") | preferred("podAntiAffinity", term())

    assert [rule.weight for rule in extract(spec)] == [100, 30]


def test_the_limit_drops_preferred_rules_first():
    many = spread(*(term(f"key-{number}") for number in range(20)), when="ScheduleAnyway")

    rules = extract(many | required("podAntiAffinity", term()))

    assert (len(rules), rules[0].kind) == (MAX_TOPOLOGY_RULES, "anti-affinity")


def test_a_malformed_rule_is_a_bad_manifest():
    with pytest.raises(BadManifest):
        extract({"topologySpreadConstraints": [{"labelSelector": []}]})
