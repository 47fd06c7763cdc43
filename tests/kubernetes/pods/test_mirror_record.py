"""Mirroring of annotations and conditions between a proxy and its delegate, on plain dicts."""

import msgspec
from hypothesis import given
from hypothesis import strategies as st

from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.observations import observe_delegate
from mcs.kubernetes.pods.delegate import build_delegate_manifest
from mcs.kubernetes.pods.delegate_patches import (
    build_delegate_conditions_patch,
    build_delegate_metadata_patch,
)
from mcs.kubernetes.pods.tolerations import PROXY_TOLERATIONS
from mcs.kubernetes.pods.user_pod import reconstruct_user_pod
from mcs.lifecycle import proxy_status
from mcs.names import SCHEDULER_NAME, Keys, PodKey
from mcs.ports import Patch
from mcs.testing.api_server.patches import patched
from tests.kubernetes.proxies import as_read

KEYS = Keys()
AT = "2026-01-01T00:00:00Z"
GATE = "example.com/ready"


class Pair:
    """A proxy and its delegate, with a `sync` method that stands in for the agents."""

    def __init__(self):
        gates = {"readinessGates": [{"conditionType": GATE}], "containers": [{"name": "main"}]}
        self.proxy = {
            "metadata": {"name": "a", "uid": "u1", "annotations": {}},
            "spec": {
                "nodeName": "mcs-c2",
                "schedulerName": SCHEDULER_NAME,
                "tolerations": list(PROXY_TOLERATIONS),
                **gates,
            },
            "status": {"phase": "Running", "conditions": []},
        }
        self.delegate = {
            **self._wanted(),
            "status": {"phase": "Running", "conditions": []},
        }
        self.delegate["metadata"]["uid"] = "u2"

    def sync(self):
        """Copy changes once in each direction, and return the number of writes."""
        return self._forward() + self._back()

    def annotate(self, side, key, value):
        metadata = getattr(self, side)["metadata"]
        metadata["annotations"] = {**metadata.get("annotations", {}), key: value}
        if value is None:
            del metadata["annotations"][key]

    def condition(self, side, status):
        others = [c for c in getattr(self, side)["status"]["conditions"] if c["type"] != GATE]
        getattr(self, side)["status"]["conditions"] = [*others, {"type": GATE, "status": status}]

    def shown(self, side):
        document = getattr(self, side)
        annotations = document["metadata"].get("annotations") or {}
        gate = [c["status"] for c in document["status"]["conditions"] if c["type"] == GATE]
        return {key: annotations[key] for key in annotations if not KEYS.is_mcs_key(key)}, gate

    def _user(self):
        return reconstruct_user_pod(as_read(self.proxy), KEYS)

    def _wanted(self):
        return build_delegate_manifest(
            self._user().text,
            keys=KEYS,
            source="c1",
            target="c2",
            pod=PodKey("default", "a"),
            uid="u1",
            attempt=1,
            name="d",
        )

    def _forward(self):
        user = self._user()
        if self.delegate["metadata"]["annotations"][KEYS.manifest_digest_annotation] == user.digest:
            return 0
        conditions = user.pod.status.conditions or ()
        if status := build_delegate_conditions_patch(_pod(self.delegate), conditions, KEYS, at=AT):
            self._patch(status)
        patch = build_delegate_metadata_patch(
            _pod(self.delegate), self._wanted(), KEYS, digest=user.digest
        )
        self._patch(patch)
        return 1

    def _patch(self, patch):
        del patch["metadata"]["resourceVersion"]
        self.delegate = patched(self.delegate, patch, Patch.STRATEGIC)

    def _back(self):
        seen = observe_delegate(_pod(self.delegate), "u1.1", KEYS)
        wanted = proxy_status.build_proxy_status_patch(_pod(self.proxy), seen, KEYS, at=AT)
        if wanted is not None:
            self.proxy = patched(self.proxy, wanted, Patch.STRATEGIC)
        return wanted is not None


def _pod(document):
    return msgspec.json.decode(msgspec.json.encode(document), type=Pod)


EDITS = st.tuples(
    st.sampled_from(["proxy", "delegate"]), st.sampled_from("ab"), st.sampled_from("xyz")
)


@given(st.lists(EDITS, max_size=12))
def test_annotations_are_synced_between_proxy_and_delegate_without_an_update_loop(edits):
    pair = Pair()

    for side, key, value in edits:
        pair.annotate(side, key, value)
        pair.sync()
        pair.sync()

        assert pair.sync() == 0
        assert pair.shown("proxy")[0][key] == pair.shown("delegate")[0][key] == value


@given(
    st.lists(st.tuples(st.sampled_from(["proxy", "delegate"]), st.sampled_from(["True", "False"])))
)
def test_readiness_gate_conditions_are_synced_between_proxy_and_delegate(edits):
    pair = Pair()

    for side, status in edits:
        pair.condition(side, status)
        pair.sync()
        pair.sync()

        assert pair.sync() == 0
        assert pair.shown("proxy")[1] == pair.shown("delegate")[1] == [status]


@given(st.sampled_from([("proxy", "delegate"), ("delegate", "proxy")]))
def test_removing_an_annotation_from_the_pod_where_it_was_set_removes_it_from_the_other_pod(sides):
    origin, copy = sides
    pair = Pair()
    pair.annotate(origin, "a", "x")
    pair.sync()
    assert pair.shown(copy)[0] == {"a": "x"}

    pair.annotate(origin, "a", None)
    pair.sync()

    assert pair.shown(copy)[0] == {}
    assert pair.sync() == 0


def test_a_later_edit_of_the_proxy_is_not_undone_by_an_older_value_of_the_delegate():
    pair = Pair()
    pair.annotate("delegate", "a", "target's")
    pair.sync()
    pair.annotate("proxy", "a", "user's")

    # Mirror the delegate before the user's change has reached it.
    pair._back()

    assert pair.shown("proxy")[0] == {"a": "user's"}


def test_a_readiness_gate_has_no_condition_until_one_is_set():
    assert Pair()._user().pod.status.conditions is None
    pair = Pair()
    pair.condition("proxy", "False")
    (condition,) = pair._user().pod.status.conditions
    assert (condition.type, condition.status) == (GATE, "False")
