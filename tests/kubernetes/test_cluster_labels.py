"""Requirements on cluster labels are removed, so that real nodes can satisfy the rest."""

import msgspec
import pytest

from mcs.errors import BadName
from mcs.kubernetes.cluster_labels import (
    CLUSTER_NAME_LABEL,
    ClusterProperty,
    convert_properties_to_labels,
    needs_cluster_labels,
    parse_preferred_clusters,
    remove_satisfied_requirements,
    requires_any_label,
)

LABELS = {CLUSTER_NAME_LABEL: "onprem", "price": "3"}


def expression(key, operator, *values):
    return {"key": key, "operator": operator, "values": list(values)}


def required(*terms):
    made = {"nodeSelectorTerms": [{"matchExpressions": list(term)} for term in terms]}
    return {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": made}}


HERE = expression(CLUSTER_NAME_LABEL, "In", "onprem", "west")
CHEAP = expression("price", "Lt", "5")
DEAR = expression("price", "Gt", "5")
FAST = expression("disk", "In", "ssd")


def test_node_selector_entries_that_match_the_labels_of_the_cluster_are_removed():
    spec = {"nodeSelector": {CLUSTER_NAME_LABEL: "onprem", "disk": "ssd"}, "containers": []}
    assert remove_satisfied_requirements(spec, LABELS) == {
        "nodeSelector": {"disk": "ssd"},
        "containers": [],
    }


@pytest.mark.parametrize(
    ("terms", "left"),
    [
        ([[HERE]], None),
        ([[HERE, CHEAP]], None),
        ([[HERE, FAST]], [[FAST]]),
        ([[DEAR, FAST], [CHEAP, FAST]], [[FAST]]),
        ([[FAST], [HERE]], None),
        # An empty term matches no node.
        ([[], [HERE, FAST]], [[FAST]]),
        ([[expression(CLUSTER_NAME_LABEL, "NotIn", "west")]], None),
    ],
)
def test_node_affinity_requirements_that_match_the_labels_of_the_cluster_are_removed(terms, left):
    made = remove_satisfied_requirements({"affinity": required(*terms)}, LABELS)["affinity"]
    assert made == (required(*left) if left else {"nodeAffinity": {}})


def test_a_pod_without_cluster_label_rules_is_unchanged():
    spec = {"nodeSelector": {"disk": "ssd"}, "affinity": required([FAST])}
    assert not requires_any_label(spec, LABELS)
    assert remove_satisfied_requirements(spec, LABELS) is spec
    assert requires_any_label({"affinity": required([FAST], [CHEAP])}, LABELS)
    assert requires_any_label({"nodeSelector": {"price": "3"}}, LABELS)


@pytest.mark.parametrize(
    ("term", "left"),
    [
        # Every node satisfies this term.
        ([CHEAP], None),
        ([expression("price", "Lt", "2"), FAST], [[expression("price", "Lt", "2"), FAST]]),
        ([HERE, expression("price", "In", "1")], [[expression("price", "In", "1")]]),
    ],
)
def test_a_label_requirement_is_kept_if_only_some_nodes_of_the_cluster_satisfy_it(term, left):
    spot = {"price": "1"}
    made = remove_satisfied_requirements({"affinity": required(term)}, LABELS, [{}, spot])[
        "affinity"
    ]
    assert made == (required(*left) if left else {"nodeAffinity": {}})

    selector = {"nodeSelector": {"price": "1", CLUSTER_NAME_LABEL: "onprem"}}
    assert remove_satisfied_requirements(selector, LABELS, [{}, spot]) == {"nodeSelector": spot}


def test_only_cluster_properties_that_are_valid_labels_become_labels():
    def stated(name, value):
        manifest = {"metadata": {"name": name}, "spec": {"value": value}}
        return msgspec.convert(manifest, ClusterProperty)

    long = "x" * 64
    found = [stated("country", "de"), stated("note", "no label"), stated("blob", long)]
    assert convert_properties_to_labels([*found, stated(long, "y")]) == {"country": "de"}
    assert (
        len(convert_properties_to_labels(stated(f"p{number}", "y") for number in range(99))) == 32
    )


def test_preferred_clusters_get_descending_weights_in_steps_of_100():
    first, second = parse_preferred_clusters(" onprem,aws ")
    assert first.term.labels[0].holds({CLUSTER_NAME_LABEL: "onprem"})
    assert (first.weight, second.weight) == (200, 100)
    assert parse_preferred_clusters(" ") == ()


@pytest.mark.parametrize("stated", ["a,,b", "On Prem", "a b", ",".join(["a"] * 17)])
def test_malformed_preferences_are_refused(stated):
    with pytest.raises(BadName):
        parse_preferred_clusters(stated)


def spread(key, when="DoNotSchedule"):
    return {"topologySpreadConstraints": [{"topologyKey": key, "whenUnsatisfiable": when}]}


def pod_terms(kind, *keys):
    terms = [{"topologyKey": key} for key in keys]
    return {"affinity": {kind: {"requiredDuringSchedulingIgnoredDuringExecution": terms}}}


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        (spread(CLUSTER_NAME_LABEL), True),
        (pod_terms("podAffinity", "price"), True),
        (pod_terms("podAntiAffinity", "zone", CLUSTER_NAME_LABEL), True),
        (spread(CLUSTER_NAME_LABEL, "ScheduleAnyway"), False),
        (spread("zone"), False),
        (pod_terms("podAntiAffinity", "zone"), False),
    ],
)
def test_a_required_topology_rule_over_a_cluster_label_needs_mcs(spec, expected):
    assert needs_cluster_labels(spec, LABELS) is expected


def test_a_delegate_has_no_topology_rule_that_real_nodes_could_never_satisfy():
    spec = spread("price") | pod_terms("podAffinity", "zone", CLUSTER_NAME_LABEL)
    spec["affinity"] |= required([HERE, FAST])

    result = remove_satisfied_requirements(spec, LABELS)

    assert result["topologySpreadConstraints"] == []
    assert result["affinity"] == pod_terms("podAffinity", "zone")["affinity"] | required([FAST])


def test_a_delegate_keeps_its_spread_if_nodes_override_the_cluster_label():
    result = remove_satisfied_requirements(spread("price"), LABELS, [{"price": "1"}])

    assert result["topologySpreadConstraints"] == spread("price")["topologySpreadConstraints"]


@pytest.mark.parametrize("value", ["price", ["price"], 3, [{"topologyKey": []}]])
def test_malformed_topology_rules_are_left_to_the_api_server(value):
    assert not requires_any_label({"topologySpreadConstraints": value}, LABELS)
