"""Checks of each change to a pod or node against what the log allows at that moment.

- I1: The delegate of a placement is created only once, unless it was deleted before any agent
  reported it. Two delegates of a proxy can never run at the same time, in any clusters. A proxy is
  not bound to a real node while one of its delegates could run. A proxy that waits without a gate
  is held for as long as one of its delegates could run.
- I2: The phase of a proxy never moves backwards, and is never ahead of its delegate's phase. A
  proxy is bound to a virtual node only after its delegate has started or the target was lost.
- I7: mcs creates a delegate only for a placement, and deletes it only after the placement was
  withdrawn or released. A withdrawal that is limited to unstarted delegates does not allow deleting
  a delegate that has started.
- I7: mcs deletes a proxy only after it was evicted or released, and removes its finalizer only
  after a release or after all delegates have ended. A proxy without a delegate also loses the
  finalizer while it waits without a gate, or if no scheduler reacts to its deletion.
- I7: mcs evicts a pod only after its gang was withdrawn for having started in part.
- I7: mcs deletes a virtual node only after its cluster was removed and no proxy is bound to it.
  Apart from its own Secret copies, DelegateSets, Events, Leases, guest claims and placeholders, it
  deletes nothing else.
"""

from __future__ import annotations

from mcs.kubernetes.kinds import EVENTS, LEASES, NODES, PODS
from mcs.names import VIRTUAL_NODE_PREFIX, Keys
from mcs.ports import WatchEventType
from mcs.testing.api_server import Json
from mcs.testing.api_server.registry import Request
from simulator.checkers.logged_decisions import LoggedDecisions
from simulator.checkers.object_history import ENDED, ObjectHistory, TrackedPod, is_virtual
from simulator.checkers.violations import Violations

_OWNED_KINDS = {"Secret", "DelegateSet"}
"""The kinds of objects that mcs creates, and may therefore delete without a decision."""
_STORAGE_KINDS = {"PersistentVolume", "PersistentVolumeClaim"}
_NO_DECISION_S = 19.9
"""The 20 seconds for which an agent waits for a scheduler, minus a margin for rounding."""
_PHASE_ORDER = {"Pending": 0, "Running": 1, "Succeeded": 2, "Failed": 2}


class WriteChecker:
    """A checker of every pod change by any client, and of every deletion by an mcs process."""

    def __init__(
        self, history: ObjectHistory, logged: LoggedDecisions, keys: Keys, violations: Violations
    ) -> None:
        self._history, self._logged = history, logged
        self._keys, self._violations = keys, violations

    # -- changes of pods, by any client ------------------------------------------------------------

    def on_pod_change(self, change: WatchEventType, pod: TrackedPod, before: Json | None) -> None:
        """Check the creation of a delegate, or a change to a proxy's finalizer, phase or node."""
        if pod.proxy_uid:
            # A local pod counts as a new delegate when it gets its placement.
            if before is None or (pod.local and self._get_placement(before) != pod.placement):
                self._check_creation(pod)
            if before is None and (proxy := self._history.proxies.get(pod.proxy_uid)):
                self._check_exclusive(proxy)
        elif pod.elected and before is not None:
            self._check_finalizer(change, pod, before)
            if change is WatchEventType.MODIFIED:
                self._check_phase(pod, before)
                self._check_binding(pod, before)
                self._check_exclusive(pod)

    def _get_placement(self, manifest: Json) -> str:
        annotations = manifest["metadata"].get("annotations") or {}
        return str(annotations.get(self._keys.placement_annotation, ""))

    def _check_exclusive(self, proxy: TrackedPod) -> None:
        """Check that the source cannot run a proxy without a gate while a delegate could run."""
        if not proxy.waits_locally or proxy.gone:
            return
        can_be_bound = proxy.could_run and not proxy.node and not proxy.held
        if not can_be_bound and not proxy.on_real_node:
            return
        for other in self._history.delegates.get(proxy.uid, []):
            if other.could_run and not self._logged.is_released(other.placement):
                state = "is not held" if can_be_bound else f"is on node {proxy.node}"
                self._report("I1", f"proxy {proxy} {state} while {other} could run")

    def _check_creation(self, pod: TrackedPod) -> None:
        if pod.placement not in self._logged.placed:
            self._report("I7", f"delegate {pod} was created without a placement")
        if any(each.is_revoked for each in self._logged.withdrawn.get(pod.placement, ())):
            self._report("I1", f"delegate {pod} was created after its placement was revoked")
        for other in self._history.delegates[pod.proxy_uid]:
            if other is pod:
                continue
            if self._logged.was_never_reported(other):
                continue
            if other.placement == pod.placement:
                self._report("I1", f"delegate {pod} was created again, after {other}")
            elif other.could_run:
                state = f"{other.phase} on {other.node or 'no node yet'}"
                self._report("I1", f"delegate {pod} was created while {other} could run ({state})")

    def _check_finalizer(self, change: WatchEventType, pod: TrackedPod, before: Json) -> None:
        key = self._keys.proxy_finalizer
        had_finalizer = key in (before["metadata"].get("finalizers") or ())
        has_finalizer = key in (pod.manifest["metadata"].get("finalizers") or ())
        # An object is deleted by the write that removes its last finalizer.
        if not had_finalizer or (has_finalizer and change is not WatchEventType.DELETED):
            return
        delegates = self._history.delegates.get(pod.uid, [])
        now_s = self._violations.now_s()
        is_overdue = pod.deleted_s is not None and now_s - pod.deleted_s >= _NO_DECISION_S
        # A waiting pod gets the finalizer back together with its next hold.
        if (pod.waits_locally or is_overdue) and not any(each.could_run for each in delegates):
            return
        logged = self._logged
        placements = logged.list_placements(pod.uid)
        all_ended = placements and all(each.placement in logged.ends for each in placements)
        if pod.uid not in logged.released and not all_ended:
            live = [each.placement for each in placements if each.placement not in logged.ends]
            reason = f"{', '.join(live)} may run" if live else "it was never placed or released"
            self._report("I7", f"proxy {pod} lost the mcs finalizer, though {reason}")

    def _check_phase(self, pod: TrackedPod, before: Json) -> None:
        old_phase = (before.get("status") or {}).get("phase") or "Pending"
        new_phase = pod.phase
        if old_phase == new_phase:
            return
        if old_phase in ENDED or _PHASE_ORDER.get(new_phase, 0) < _PHASE_ORDER.get(old_phase, 0):
            self._report("I2", f"proxy {pod} went back from {old_phase} to {new_phase}")
        if pod.on_real_node:
            # A kubelet of the source runs the pod, and reports its phase.
            return
        delegates = self._history.delegates.get(pod.uid, [])
        if new_phase == "Running" and not any({"Running", *ENDED} & {*d.phases} for d in delegates):
            self._report("I2", f"proxy {pod} is Running, but none of its delegates ever ran")
        if new_phase == "Succeeded" and not any("Succeeded" in d.phases for d in delegates):
            self._report("I2", f"proxy {pod} is Succeeded, but none of its delegates succeeded")

    def _check_binding(self, pod: TrackedPod, before: Json) -> None:
        if before["spec"].get("nodeName") or not pod.node:
            return
        delegates = self._history.delegates.get(pod.uid, [])
        if pod.on_real_node:
            if other := next((each for each in delegates if each.could_run), None):
                self._report(
                    "I1", f"proxy {pod} was bound to node {pod.node} while {other} could run"
                )
            return
        # An older agent cannot hold a pod that gives up its local placement. It binds the pod to a
        # virtual node right away, because kube-scheduler could otherwise start it on a real node.
        if pod.was_local:
            return
        target = pod.node.removeprefix(VIRTUAL_NODE_PREFIX)
        started = any(each.cluster == target and each.started for each in delegates)
        if not started and target not in self._logged.lost:
            self._report("I2", f"proxy {pod} was bound to {pod.node} before its delegate started")

    # -- writes of processes -----------------------------------------------------------------------

    def check_write(self, process: str, cluster: str, request: Request) -> None:
        """Check that the log allows a deletion that an mcs process has just made (I7)."""
        if request.subresource == "eviction" and request.body is not None:
            self._check_eviction(process, request.body["deleteOptions"]["preconditions"]["uid"])
        if request.verb != "delete":
            return
        if request.kind.name in _STORAGE_KINDS and request.name.startswith("mcs-"):
            # I17 checks these deletions by their effect on the disks.
            return
        if request.kind is NODES:
            self._check_node_deletion(process, cluster, request.name)
        elif request.kind is not PODS:
            if request.kind not in {EVENTS, LEASES} and request.kind.name not in _OWNED_KINDS:
                what = f"{request.kind.name} {request.namespace}/{request.name}"
                self._report("I7", f"{process} deleted {what} in {cluster}")
        else:
            pod = self._history.names.get((cluster, request.namespace, request.name))
            if pod is not None:
                self._check_pod_deletion(process, pod)

    def _check_eviction(self, process: str, uid: str) -> None:
        withdrawals = (
            event
            for placed in self._logged.list_placements(uid)
            for event in self._logged.withdrawn.get(placed.placement, ())
        )
        if not any(each.gang_failure and each.gang_failure.evicts for each in withdrawals):
            self._report("I7", f"{process} evicted pod {uid}, although its gang was not withdrawn")

    def _check_pod_deletion(self, process: str, pod: TrackedPod) -> None:
        logged = self._logged
        if pod.elected:
            if pod.uid not in logged.evicted and pod.uid not in logged.released:
                self._report("I7", f"{process} deleted proxy {pod} without an eviction or release")
        elif self._is_virtual(pod.cluster, pod.node):
            # Nothing runs on a virtual node, so deleting this pod does no harm.
            return
        elif pod.local:
            self._report("I7", f"{process} deleted pod {pod}, which runs in its source cluster")
        elif not pod.proxy_uid:
            self._report("I7", f"{process} deleted pod {pod}, which is not a delegate")
        elif logged.is_released(pod.placement):
            return
        elif not (withdrawals := logged.withdrawn.get(pod.placement)):
            self._report("I7", f"{process} deleted delegate {pod} without a withdrawal or release")
        elif pod.started and all(each.unstarted_only for each in withdrawals):
            text = "but its withdrawal only applied before it started"
            self._report("I7", f"{process} deleted the started delegate {pod}, {text}")

    def _check_node_deletion(self, process: str, cluster: str, name: str) -> None:
        node = self._history.gone_nodes.get((cluster, name))
        if name in self._history.nodes[cluster] or node is None or not is_virtual(node):
            self._report("I7", f"{process} deleted node {cluster}/{name}, which is not virtual")
            return
        target = name.removeprefix(VIRTUAL_NODE_PREFIX)
        action = f"{process} deleted virtual node {cluster}/{name}"
        if target not in self._logged.removed:
            self._report("I7", f"{action}, but cluster {target} was not removed")
        bound = [str(pod) for pod in self._history.list_pods_on_node(cluster, name) if pod.elected]
        if bound:
            self._report("I7", f"{action} while these proxies were bound to it: {bound}")

    def _is_virtual(self, cluster: str, name: str) -> bool:
        node = self._history.nodes[cluster].get(name)
        return node is not None and is_virtual(node)

    def _report(self, invariant: str, text: str) -> None:
        self._violations.add(invariant, text)
