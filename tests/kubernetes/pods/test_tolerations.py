import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from mcs.kubernetes.pods.tolerations import (
    NOT_READY_TAINT,
    PROXY_TOLERATIONS,
    UNREACHABLE_TAINT,
    is_default_toleration,
    select_tolerations_to_save,
    to_proxy_tolerations,
    to_user_tolerations,
)

BLANKET = {"operator": "Exists"}
PATIENT = {
    "key": NOT_READY_TAINT,
    "operator": "Exists",
    "effect": "NoExecute",
    "tolerationSeconds": 7,
}
DEFAULTS = [
    {"key": key, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 300}
    for key in (NOT_READY_TAINT, UNREACHABLE_TAINT)
]


def kept(*stated):
    made = to_proxy_tolerations(stated)
    assert made[-2:] == list(PROXY_TOLERATIONS)
    return made[:-2]


def test_a_proxy_tolerates_the_virtual_node_taint_and_the_unreachable_taint_indefinitely():
    assert to_proxy_tolerations([]) == [
        {
            "key": "virtual-kubelet.io/provider",
            "operator": "Equal",
            "value": "mcs",
            "effect": "NoSchedule",
        },
        {"key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute"},
    ]


def test_a_proxy_keeps_a_time_limited_toleration_of_the_not_ready_taint():
    assert kept(PATIENT) == [PATIENT]
    assert kept(*DEFAULTS) == [DEFAULTS[0]]


def test_a_proxy_omits_a_time_limited_toleration_of_the_unreachable_taint():
    assert kept({**PATIENT, "key": UNREACHABLE_TAINT}) == []


@pytest.mark.parametrize("effect", ["NoSchedule", "PreferNoSchedule", "NoExecute", ""])
def test_tolerations_without_a_time_limit_are_kept(effect):
    for key in ("gpu", "", UNREACHABLE_TAINT):
        stated = {"key": key, "operator": "Exists", "effect": effect}
        assert kept(stated) == ([] if stated in PROXY_TOLERATIONS else [stated])
    assert kept(BLANKET) == [BLANKET]


def test_a_time_limited_toleration_of_all_taints_is_restricted_to_the_not_ready_taint_on_a_proxy():
    blanket = {"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 7}

    assert kept(blanket) == [PATIENT]


def test_only_tolerations_from_the_default_toleration_seconds_plugin_are_treated_as_defaults():
    assert [is_default_toleration(item) for item in DEFAULTS] == [True, True]
    assert not is_default_toleration(PATIENT)
    assert not is_default_toleration({**DEFAULTS[0], "operator": "Equal"})
    assert not is_default_toleration(BLANKET)


ALL_FOR_10_S = {"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 10}
toleration = st.fixed_dictionaries(
    {},
    optional={
        "key": st.sampled_from(["", NOT_READY_TAINT, UNREACHABLE_TAINT, "gpu"]),
        "operator": st.sampled_from(["Exists", "Equal"]),
        "effect": st.sampled_from(["", "NoExecute", "NoSchedule"]),
        "tolerationSeconds": st.sampled_from([0, 10, 300]),
    },
).filter(lambda item: "tolerationSeconds" not in item or item.get("effect") == "NoExecute")


@given(st.lists(toleration, max_size=5))
def test_converting_tolerations_for_a_proxy_is_idempotent_and_tolerates_unreachable_nodes_forever(
    stated,
):
    made = to_proxy_tolerations(stated)

    matching = [item for item in made if item.get("key") in {"", None, UNREACHABLE_TAINT}]
    assert all("tolerationSeconds" not in item for item in matching)
    assert to_proxy_tolerations(made) == made


def without_key(item):
    """Remove the key, which is either empty or missing in a toleration of all taints."""
    return {name: value for name, value in item.items() if name != "key"}


@given(st.lists(toleration, max_size=5))
@example([ALL_FOR_10_S, {**ALL_FOR_10_S, "key": NOT_READY_TAINT}])
def test_the_user_tolerations_can_be_restored_from_the_proxy_tolerations(stated):
    found = to_user_tolerations(to_proxy_tolerations(stated), select_tolerations_to_save(stated))

    # A toleration of `not-ready` is redundant next to an equal toleration of all taints.
    blanket = [without_key(item) for item in found if not item.get("key")]
    assert all(
        item in found or without_key(item) in blanket
        for item in stated
        if not is_default_toleration(item)
    )
    assert to_proxy_tolerations(found) == to_proxy_tolerations(
        to_user_tolerations(to_proxy_tolerations(found), select_tolerations_to_save(found))
    )


def test_restoring_the_users_tolerations_ignores_saved_tolerations_that_mcs_never_removes():
    assert to_user_tolerations([], [BLANKET, {"key": "gpu"}, PATIENT]) == []


def test_a_toleration_that_the_user_listed_twice_is_restored_twice():
    stated = [{**BLANKET, "effect": "NoExecute", "tolerationSeconds": 0}] * 2

    assert (
        to_user_tolerations(to_proxy_tolerations(stated), select_tolerations_to_save(stated))
        == stated
    )
