"""Each patch leaves exactly the marks of the state that its transition names."""

import json

import msgspec
import pytest

from mcs.kubernetes.pod_state import find_hold, get_pod_state, has_finalizer
from mcs.kubernetes.pods.pod_decoding import decode_pod
from mcs.lifecycle import gate
from mcs.lifecycle.transitions import GATED, HELD, LOCAL, ORDINARY, PLACED_LOCALLY, WAITING
from mcs.names import Keys
from mcs.ports import Patch
from mcs.testing.api_server.patches import patched
from tests.support.pod_states import build_pod_in_state

KEYS = Keys()
BROAD = {"tolerations": [{"operator": "Exists"}]}


def apply(pod, patch):
    manifest = json.loads(msgspec.json.encode({"metadata": pod.metadata, "spec": pod.spec}))
    return decode_pod(json.dumps(patched(manifest, patch, Patch.STRATEGIC)).encode())


def get_marks(pod):
    return get_pod_state(pod, KEYS), find_hold(pod, KEYS), has_finalizer(pod, KEYS)


@pytest.mark.parametrize("state", [ORDINARY, GATED, HELD, PLACED_LOCALLY])
def test_a_waiting_pod_has_neither_a_hold_nor_the_finalizer(state):
    pod = build_pod_in_state(state)
    patch = gate.build_wait_locally_patch(pod, KEYS)

    assert get_marks(apply(pod, patch)) == (WAITING, "", False)
    assert patch["metadata"]["resourceVersion"] == "7"


@pytest.mark.parametrize("state", [GATED, WAITING, HELD])
@pytest.mark.parametrize(("placement", "hold"), [("", "u.0"), ("u.2", "u.2")])
def test_a_held_pod_has_the_finalizer(state, placement, hold):
    pod = build_pod_in_state(state)
    patch = gate.build_hold_patch(pod, placement, KEYS, replace_gate=state is GATED)

    assert get_marks(apply(pod, patch)) == (HELD, hold, True)
    assert patch["metadata"]["resourceVersion"] == "7"


def test_a_local_pod_gets_its_hold_before_it_becomes_a_proxy():
    pod = build_pod_in_state(PLACED_LOCALLY)
    pod = apply(pod, gate.build_hold_patch(pod, "", KEYS))
    assert get_marks(pod) == (PLACED_LOCALLY, "u.0", False)

    assert get_marks(apply(pod, gate.build_requeue_patch(pod, KEYS))) == (HELD, "u.0", True)


@pytest.mark.parametrize("keep", [True, False])
def test_the_finalizer_can_outlast_the_hold(keep):
    pod = build_pod_in_state(HELD)
    patch = gate.build_end_hold_patch(pod, KEYS, keep_finalizer=keep)

    assert get_marks(apply(pod, patch)) == (WAITING, "", keep)


def test_a_local_pod_gets_the_tolerations_and_preferences_of_its_placement():
    pod, added, preferred = build_pod_in_state(GATED), [{"key": "gpu"}], [{"weight": 1}]
    spec = gate.build_run_local_patch(pod, "u.1", KEYS, added, preferred)["spec"]

    assert spec["tolerations"] == added
    assert list(spec["affinity"]["nodeAffinity"].values()) == [preferred]


def test_a_proxy_with_a_broad_toleration_is_marked_by_its_annotation():
    patch = gate.build_run_remote_patch(build_pod_in_state(GATED, spec=BROAD), KEYS)

    assert patch["metadata"]["annotations"][KEYS.placement_annotation] == "u.waiting"


def test_a_prepared_pod_gets_no_more_tolerations():
    pod = build_pod_in_state(HELD)
    pod = apply(pod, gate.build_local_to_remote_patch(pod, KEYS))
    patch = gate.build_local_to_remote_patch(pod, KEYS)

    assert patch["spec"] == {}
    assert gate.omit_virtual_node_toleration(patch, pod, KEYS) == patch


def test_the_binding_of_a_held_pod_names_the_hold():
    binding = gate.build_remote_binding(build_pod_in_state(HELD), "mcs-c2", KEYS)

    assert binding["metadata"]["labels"] == {KEYS.hold_label: "u.0"}


@pytest.mark.parametrize(
    ("spec", "mark", "extra"), [({}, "", {}), (BROAD, "u.waiting", {"a": "b"})]
)
def test_a_binding_ends_a_local_placement(spec, mark, extra):
    pod = build_pod_in_state(PLACED_LOCALLY, spec=spec)
    binding = gate.build_remote_binding(pod, "mcs-c2", KEYS, extra)

    assert binding["metadata"]["annotations"] == {KEYS.placement_annotation: mark, **extra}


def test_a_local_pod_that_never_began_to_move_is_not_patched():
    assert gate.build_undo_local_to_remote_patch(build_pod_in_state(LOCAL), KEYS) is None
