import msgspec

from mcs.events.constraints import (
    Constraints,
    NodeSelectorTerm,
    Preference,
    Requirement,
    Toleration,
)
from mcs.kubernetes.kinds import PodSpec
from mcs.kubernetes.pods.constraints import (
    extract_scheduling_constraints,
    list_non_mcs_scheduling_gates,
)


def spec(**fields):
    return msgspec.convert(fields, PodSpec)


def test_an_empty_spec_has_no_constraints_and_no_gates():
    assert extract_scheduling_constraints(spec()) == Constraints()
    assert list_non_mcs_scheduling_gates(spec()) == ()


def test_the_node_selector_is_sorted_by_key():
    found = extract_scheduling_constraints(spec(nodeSelector={"b": "2", "a": "1"}))

    assert list(found.selector.items()) == [("a", "1"), ("b", "2")]


def affinity(required):
    return {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}}


def test_label_and_field_requirements_are_read_from_every_term_of_required_node_affinity():
    terms = [
        {
            "matchExpressions": [{"key": "gpu", "operator": "In", "values": ["a", "b"]}],
            "matchFields": [{"key": "metadata.name", "operator": "NotIn", "values": ["n1"]}],
        },
        {"matchExpressions": [{"key": "x", "operator": "Exists"}]},
    ]

    found = extract_scheduling_constraints(spec(affinity=affinity({"nodeSelectorTerms": terms})))

    assert found.affinity == (
        NodeSelectorTerm(
            labels=(Requirement(key="gpu", operator="In", values=("a", "b")),),
            fields=(Requirement(key="metadata.name", operator="NotIn", values=("n1",)),),
        ),
        NodeSelectorTerm(labels=(Requirement(key="x", operator="Exists"),)),
    )


def test_affinity_without_terms_matches_no_node_and_missing_affinity_matches_every_node():
    assert extract_scheduling_constraints(spec(affinity=affinity({}))).affinity == ()
    assert extract_scheduling_constraints(spec(affinity={"nodeAffinity": {}})).affinity is None
    assert extract_scheduling_constraints(spec(affinity={})).affinity is None


def test_preferred_node_affinity_is_read_except_for_empty_terms():
    near = {"matchExpressions": [{"key": "zone", "operator": "In", "values": ["a"]}]}
    stated = [{"weight": 80, "preference": near}, {"weight": 1}, {"weight": 2, "preference": {}}]
    preferred = {"preferredDuringSchedulingIgnoredDuringExecution": stated}

    term = NodeSelectorTerm(labels=(Requirement(key="zone", operator="In", values=("a",)),))
    assert extract_scheduling_constraints(
        spec(affinity={"nodeAffinity": preferred})
    ) == Constraints(preferred=(Preference(weight=80, term=term),))


def test_preferred_node_affinity_is_omitted_from_the_constraints_if_it_is_too_large():
    hosts = [f"node-{number}.example.com" for number in range(2000)]
    near = {"matchExpressions": [{"key": "host", "operator": "In", "values": hosts}]}
    stated = {
        "requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [{}]},
        "preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "preference": near}],
    }

    assert extract_scheduling_constraints(spec(affinity={"nodeAffinity": stated})) == Constraints(
        affinity=(NodeSelectorTerm(),)
    )


def test_a_toleration_without_operator_means_equal():
    found = extract_scheduling_constraints(
        spec(
            tolerations=[{"key": "a", "value": "b"}, {"operator": "Exists", "effect": "NoSchedule"}]
        )
    )

    assert found.tolerations == (
        Toleration(key="a", operator="Equal", value="b", effect=""),
        Toleration(key="", operator="Exists", value="", effect="NoSchedule"),
    )


def test_scheduling_gates_are_read_by_name():
    assert list_non_mcs_scheduling_gates(
        spec(schedulingGates=[{"name": "kueue"}, {"name": "b"}])
    ) == (
        "kueue",
        "b",
    )
