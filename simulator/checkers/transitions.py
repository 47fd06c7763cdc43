"""The check that every change that an agent makes to a source pod is in the transition table (I1).

The checker derives the action from the stored pod before and after a request, so it also sees
requests that bypass `PodStateWriter` or that take effect late.
"""

from __future__ import annotations

import asyncio
from typing import NamedTuple

import msgspec

from mcs.kubernetes.kinds import PODS, Pod
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.pod_state import (
    PodState,
    find_hold,
    find_local_placement,
    get_pod_state,
    has_finalizer,
)
from mcs.lifecycle.transitions import PodAction, Transition, find_transition
from mcs.names import Keys
from mcs.ports import WatchEventType
from mcs.testing.api_server import Json
from mcs.testing.api_server.registry import Request
from simulator.checkers.object_history import TrackedPod
from simulator.checkers.violations import Violations


class _PodChange(NamedTuple):
    """A change of a stored pod, and the task whose request has caused it."""

    task: object
    is_gone: bool
    before: Json
    after: Json


def describe_transition(row: Transition) -> str:
    """Return the name of a transition, as it appears in the report of a run."""
    states = f"{' or '.join(sorted(row.before))} to {row.after}" if row.after else "same state"
    return f"pod transition: {row.action}, {states}"


class TransitionChecker:
    """A checker of the requests with which agents change the pods that users have created.

    Attributes:
        reached: The descriptions of the rows that the run has reached.
    """

    def __init__(self, keys: Keys, violations: Violations) -> None:
        self.reached: set[str] = set()
        self._keys, self._violations = keys, violations
        self._last_changes: dict[tuple[str, str, str], _PodChange] = {}

    def on_pod_change(self, _: WatchEventType, pod: TrackedPod, before: Json | None) -> None:
        """Store a change of a source pod until `check_write` shows whether an agent made it."""
        annotations = pod.manifest["metadata"].get("annotations") or {}
        if pod.elected or pod.local or self._keys.elect_annotation in annotations:
            change = _PodChange(
                asyncio.current_task(), pod.gone, before or pod.manifest, pod.manifest
            )
            self._last_changes[pod.cluster, pod.namespace, pod.name] = change

    def check_write(self, process: str, cluster: str, request: Request) -> None:
        """Check a request that the API server has just executed in the current task."""
        if request.kind is not PODS:
            return
        change = self._last_changes.pop((cluster, request.namespace, request.name), None)
        # Skip a request that changed nothing, such as a dry run or a repeated request. Any recorded
        # change was then made by another client.
        if change is None or change.task is not asyncio.current_task():
            return
        encoded = msgspec.json.encode((change.before, change.after))
        old, new = msgspec.json.decode(encoded, type=tuple[Pod, Pod])
        before, after = get_pod_state(old, self._keys), get_pod_state(new, self._keys)
        action = self._infer_action(request, old, new)
        row = find_transition(before, action) if action else None
        if row is not None and (change.is_gone or after is (row.after or before)):
            self.reached.add(describe_transition(row))
            return
        text = f"{process} changed pod {request.name} from {before} to {after} (action: {action})"
        self._violations.add("I1", f"{text}, which is not in the transition table")

    def _infer_action(self, request: Request, old: Pod, new: Pod) -> PodAction | None:
        if request.verb == "delete" or request.subresource == "eviction":
            return PodAction.DELETE
        if request.subresource == "binding":
            return PodAction.BIND
        if request.subresource == "status":
            is_kept = has_finalizer(old, self._keys) == has_finalizer(new, self._keys)
            return PodAction.SHOW_STATUS if is_kept else PodAction.RELEASE
        return self._infer_patch_action(old, new)

    def _infer_patch_action(self, old: Pod, new: Pod) -> PodAction | None:
        keys = self._keys
        old_hold, new_hold = find_hold(old, keys), find_hold(new, keys)
        finalizers = has_finalizer(new, keys) - has_finalizer(old, keys)
        if find_local_placement(new, keys) not in {None, find_local_placement(old, keys)}:
            return PodAction.RUN_LOCALLY
        keeps_gates = old.spec.scheduling_gates == new.spec.scheduling_gates
        if new_hold and not keeps_gates and get_pod_state(new, keys) is PodState.HELD:
            # A hold takes effect with a delay, so it must exist before it replaces the gate.
            return PodAction.REPLACE_GATE if old_hold else None
        if new_hold and new_hold != old_hold:
            return PodAction.HOLD
        if old_hold and find_local_placement(old, keys):
            return PodAction.END_HOLD if find_local_placement(new, keys) else PodAction.REQUEUE
        if finalizers > 0 or (not finalizers and old.spec.tolerations != new.spec.tolerations):
            return PodAction.PREPARE_BINDING
        if not (old.spec.node_name or old.metadata.deletion_timestamp or get_phase(old).ended):
            return PodAction.WAIT_LOCALLY
        # A patch that removes the last finalizer deletes the pod without storing the change.
        is_deleted = old.metadata.deletion_timestamp is not None
        if old_hold and (is_deleted or not new_hold):
            return PodAction.END_HOLD
        return PodAction.RELEASE if finalizers or is_deleted else None
