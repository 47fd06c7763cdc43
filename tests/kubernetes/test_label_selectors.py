"""NetworkPolicies, topology rules and node conflicts evaluate a label selector in the same way."""

import pytest

from mcs.events.constraints import HOSTNAME_LABEL
from mcs.kubernetes.pods.node_conflicts import find_node_conflict
from mcs.kubernetes.pods.topology_rules import list_declared_terms
from mcs.networking.network_policies import select_isolating_policies

LABELS = {"app": "web"}


def require(key, operator, values=None):
    return {"matchExpressions": [{"key": key, "operator": operator, "values": values}]}


@pytest.mark.parametrize("scope", [{}, {"namespaceSelector": {"matchLabels": {}}}])
@pytest.mark.parametrize(
    ("selector", "matches"),
    [
        ({}, True),
        ({"matchLabels": None, "matchExpressions": None}, True),
        ({"matchLabels": LABELS}, True),
        ({"matchLabels": {"app": "db"}}, False),
        ({"matchLabels": {"tier": ""}}, False),
        (require("app", "In", ["web", "db"]), True),
        (require("app", "NotIn", ["web"]), False),
        (require("tier", "NotIn", ["web"]), True),
        (require("app", "Exists"), True),
        (require("app", "Unknown"), False),
        (require("app", "DoesNotExist") | {"matchLabels": LABELS}, False),
    ],
)
def test_all_users_of_a_label_selector_agree(selector, matches, scope):
    term = {"topologyKey": HOSTNAME_LABEL, "labelSelector": selector, **scope}
    terms = {"requiredDuringSchedulingIgnoredDuringExecution": [term]}
    spec = {"affinity": {"podAntiAffinity": terms}}

    assert list_declared_terms(spec)[0].selects_own_pod("default", LABELS) == matches
    assert bool(find_node_conflict(spec, "default", LABELS)) == matches
    assert bool(select_isolating_policies([{"podSelector": selector}], LABELS)) == matches
