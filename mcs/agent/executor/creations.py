"""Creates delegates, and tracks the create requests of this process until their outcome is known.

A create request without an answer may still take effect, for as long as the API server works on a
request. Until its outcome is known, nothing is reported of its placement: neither a rejection nor
that it was never created. Sending the request again settles it, since the pod's name is the same;
if the delegate is no longer wanted, only waiting does.
"""

from __future__ import annotations

import logging
from typing import Final, NamedTuple, cast

import msgspec

from mcs.agent.context import AgentContext
from mcs.agent.copies.copy_controller import CopyController
from mcs.agent.executor.delays import PATIENCE_S
from mcs.agent.executor.delegate_sets import DelegateSets
from mcs.agent.executor.references import check_priority_class, closed_reference
from mcs.agent.executor.tolerations import find_missing_tolerations
from mcs.agent.peers.manifests import ManifestReader, delegate_of
from mcs.decisions import rejections
from mcs.decisions.delegate_reconciler import Creation
from mcs.errors import AlreadyExists, BadManifest, ClusterError, Conflict, NotFound
from mcs.events.observations import DelegateRejected
from mcs.kubernetes.json_data import Json, items
from mcs.kubernetes.kinds import NAMESPACES, PODS, Metadata, Namespace
from mcs.kubernetes.pods.cluster_labels import requires_any, without_fulfilled
from mcs.kubernetes.pods.gate import run_here
from mcs.kubernetes.pods.implied_tolerations import decode_sent_pod
from mcs.kubernetes.pods.ownership import home_placement, is_gated, owner
from mcs.names import PlacementId
from mcs.ports import Clock, Manifest
from mcs.projections.placement import Placement
from mcs.runtime.log_fields import placement_fields
from mcs.runtime.pod_writes import key_of, patch_pod

SETTLE_S: Final = 65.0  # an API server ends a request after 60 s (--request-timeout)
VIEW_S: Final = 10.0  # a created pod that no watch showed for so long is looked up
BLOCKED_S: Final = 1.0  # before retrying a name that another placement's delegate has


class Blocked(NamedTuple):
    """What keeps a delegate from being created, and the seconds after which to look again; None:
    whoever has what it waits for adds it to the queue. ``fault``: what its user should know if that
    lasts.
    """

    why: str
    again_s: float | None
    fault: str = ""


Outcome = DelegateRejected | Blocked | float
"""A rejection to report, or what is in the way, or the seconds after which to reconcile again."""

_logger = logging.getLogger(__name__)


def describe(placement: Placement) -> str:
    """A placement's delegate for log messages: ``delegate default/c1-default-a of c1``."""
    return f"delegate {placement.namespace}/{placement.delegate} of {placement.source}"


class CreateTracker:
    """The state of each create request of this process, by placement id."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._states: dict[str, Creation] = {}
        self._unanswered: dict[str, float] = {}  # when the last one without an answer was sent

    def state(self, placement: str) -> Creation:
        """What is known of a placement's create request."""
        return self._states.get(placement, Creation.NONE)

    def assume_unanswered(self, placement: str) -> None:
        """An earlier process may have sent a create and stopped before the answer."""
        self.sent(placement)
        self.unanswered(placement)

    def sent(self, placement: str) -> None:
        """A create is about to be sent."""
        self._states[placement] = Creation.OPEN

    def unanswered(self, placement: str) -> None:
        """No answer came; the watch may have shown the delegate meanwhile."""
        if self._states.get(placement) is Creation.OPEN:
            self._unanswered[placement] = self._clock.monotonic()

    def created(self, placement: str) -> None:
        """The delegate exists."""
        self._states[placement] = Creation.MADE
        self._unanswered.pop(placement, None)

    def vanished(self, placement: str) -> None:
        """The delegate existed, and is gone."""
        self._states[placement] = Creation.LOST
        self._unanswered.pop(placement, None)

    def refused(self, placement: str) -> None:
        """The API server refused the request. That counts as not sent, unless an earlier request is
        unanswered or has taken effect.
        """
        if self.state(placement) is Creation.OPEN and placement not in self._unanswered:
            self._states.pop(placement, None)

    def forget(self, placement: str) -> None:
        """Drop all that is known of a placement's requests."""
        self._states.pop(placement, None)
        self._unanswered.pop(placement, None)

    def is_unanswered(self, placement: str) -> bool:
        """Whether a request went without an answer and its outcome is still unknown."""
        return placement in self._unanswered

    def remaining_s(self, placement: str) -> float:
        """Seconds for which an unanswered request may still take effect; 0 if there is none."""
        sent_s = self._unanswered.get(placement)
        if sent_s is None:
            return 0.0
        return max(0.0, sent_s + SETTLE_S - self._clock.monotonic())


class DelegateCreator:
    """Sends create requests and settles their outcome. The executor runs its parts."""

    def __init__(self, context: AgentContext) -> None:
        self.requests = CreateTracker(context.clock)
        self.manifests = ManifestReader(context.sealed, context.clock)
        self.copies = CopyController(context)
        self.sets = DelegateSets(context)
        self._cluster = context.cluster
        self._pods = context.pods
        self._namespaces = context.namespaces
        self._keys = context.keys
        self._context = context

    async def create(self, placement: Placement) -> Outcome:
        """Create the delegate, if its namespace takes delegates, once its source has sent the pod,
        and there are copies of the ConfigMaps and Secrets that it uses. One that is the user's own
        pod only needs leave to run.

        Raises:
            ClusterError: the outcome is unknown, or the request may succeed later: retry.
        """
        if placement.in_place:
            return await self._run_here(placement)
        namespace = await self._namespace(placement)
        if isinstance(namespace, DelegateRejected):
            return self._reject(placement, namespace)
        manifest = self._prepared(placement)
        if isinstance(manifest, DelegateRejected):
            return self._reject(placement, manifest)
        if isinstance(manifest, Blocked):
            return manifest
        if closed := await closed_reference(self._cluster, placement, manifest):
            return self._reject(placement, closed)
        objects, spec = self._context.objects, cast(Json, manifest["spec"])
        if closed := await check_priority_class(self._cluster, objects, placement, spec):
            return self._reject(placement, closed)
        metadata = msgspec.convert(manifest["metadata"], Metadata)
        owners = await self.sets.join(placement, metadata, namespace)
        stated = cast(Json, manifest["metadata"])
        return await self._send(
            placement, {**manifest, "metadata": {**stated, "ownerReferences": owners}}
        )

    async def _run_here(self, placement: Placement) -> Outcome:
        """Let a pod of this cluster run here, as it is."""
        pod = self._pods.proxies.get(placement.uid)
        if pod is None or pod.metadata.deletion_timestamp is not None:
            return Blocked("the pod is being deleted: its withdrawal follows", None)
        if not is_gated(pod):
            return self._reject(placement, rejections.only_elsewhere(placement))
        self.requests.sent(placement.id)
        tolerations = find_missing_tolerations(self._context, pod.spec)
        patch = run_here(pod, PlacementId(placement.id), self._keys, tolerations)
        try:
            await patch_pod(self._cluster, pod, patch)
        except (NotFound, Conflict):
            self.requests.refused(placement.id)
            return BLOCKED_S  # the watch will show it
        except ClusterError as error:
            return self._failed(placement, error)
        self.requests.created(placement.id)
        _logger.debug("%s runs here", key_of(pod), extra=placement_fields(placement))
        return VIEW_S

    def _prepared(self, placement: Placement) -> Json | DelegateRejected | Blocked:
        """The delegate, once its source has sent the pod and what it uses."""
        text = self.manifests.get(placement)
        if text is None:
            late = self.manifests.overdue(placement)
            why = f"cluster {placement.source} is asked for the pod"
            return rejections.not_sent(placement, late) if late else Blocked(why, None)
        try:
            manifest = delegate_of(placement, text, self._keys)
            sent = decode_sent_pod(text)
        except BadManifest as error:
            return rejections.bad_manifest(placement, error)
        spec, labels = cast(Json, manifest["spec"]), self._context.settings.all_labels
        if missing := find_missing_tolerations(self._context, sent.spec, sent.admitted_tolerations):
            spec["tolerations"] = [*items(spec, "tolerations"), *missing]
        if requires_any(spec, labels):
            nodes = [node.labels for node in self._context.nodes.real.values()]
            manifest["spec"] = without_fulfilled(spec, labels, nodes)
        metadata = cast(dict[str, dict[str, str]], manifest["metadata"])
        prepared = self.copies.prepare(placement, metadata["annotations"])
        if isinstance(prepared, DelegateRejected):
            return prepared
        if not prepared:
            failure = self.copies.get_failure(placement)
            return Blocked(
                "its ConfigMaps and Secrets are being copied",
                PATIENCE_S,
                f"no copies of its ConfigMaps and Secrets: {failure}" if failure else "",
            )
        return manifest

    async def _send(self, placement: Placement, manifest: Manifest) -> Outcome:
        if self.requests.state(placement.id) is Creation.MADE:
            return 0.0  # the watch has shown meanwhile that an unanswered create took effect
        self.requests.sent(placement.id)
        try:
            await self._cluster.create(PODS, manifest, namespace=placement.namespace)
        except AlreadyExists:
            return await self._name_exists(placement)
        except ClusterError as error:
            return self._failed(placement, error)
        self.requests.created(placement.id)
        self.manifests.forget(placement)
        _logger.info("created %s", describe(placement), extra=placement_fields(placement))
        return VIEW_S

    def _failed(self, placement: Placement, error: ClusterError) -> Outcome:
        """Handle an error of a request; raises it if a later one may succeed."""
        if rejections.is_refusal(error):
            self.requests.refused(placement.id)
        else:
            self.requests.unanswered(placement.id)
        if rejection := rejections.of_error(placement, error):
            return self._reject(placement, rejection)
        raise error

    async def settle(self, placement: Placement) -> Outcome:
        """Find the outcome of a create request that had no answer."""
        if placement.wanted:
            return await self.create(placement)
        if placement.in_place and placement.uid not in self._pods.proxies:
            self.requests.forget(placement.id)  # a pod that is gone needs no leave to run
            return 0.0
        if await self._holder(placement) == placement.id:
            self.requests.created(placement.id)
            return VIEW_S
        if remaining_s := self.requests.remaining_s(placement.id):
            return remaining_s
        self.requests.forget(placement.id)
        return 0.0

    async def look_up(self, placement: Placement) -> float | None:
        """Look up a created delegate that no watch has shown."""
        if await self._holder(placement) == placement.id:
            return VIEW_S
        self.requests.vanished(placement.id)
        return 0.0

    async def _namespace(self, placement: Placement) -> Namespace | DelegateRejected:
        """The delegate's namespace, or why it takes no delegates. The informer may lag behind, so a
        rejection is confirmed with the API server.
        """
        known = self._namespaces.get(placement.namespace)
        if known is not None and rejections.of_namespace(placement, known) is None:
            return known
        try:
            current = await self._cluster.get(NAMESPACES, placement.namespace)
        except NotFound:
            current = None
        if rejection := rejections.of_namespace(placement, current):
            return rejection
        assert current is not None, "a missing namespace is a rejection"
        return current

    async def _holder(self, placement: Placement) -> str | None:
        """The placement of the pod that has the delegate's name: empty if it is no delegate, None
        if there is no such pod.
        """
        try:
            pod = await self._cluster.get(PODS, placement.delegate, namespace=placement.namespace)
        except NotFound:
            return None
        owned = owner(pod, self._keys)
        return owned.placement if owned else home_placement(pod, self._keys) or ""

    async def _name_exists(self, placement: Placement) -> Outcome:
        """The API server answered that the name exists."""
        holder = await self._holder(placement)
        if holder == placement.id:
            self.requests.created(placement.id)
            return VIEW_S
        if holder is None and self.requests.is_unanswered(placement.id):
            self.requests.vanished(placement.id)  # our unanswered create made it
            return 0.0
        self.requests.refused(placement.id)
        if holder is None:
            return 0.0
        if holder:
            why = f"pod {placement.delegate} of an earlier attempt is still being deleted"
            return Blocked(why, BLOCKED_S, why)
        return self._reject(placement, rejections.name_taken(placement))

    def _reject(self, placement: Placement, rejection: DelegateRejected) -> Outcome:
        """Report a rejection, once no earlier request can take effect any more."""
        if self.requests.state(placement.id) is Creation.MADE:
            return 0.0
        if remaining_s := self.requests.remaining_s(placement.id):
            return min(remaining_s, BLOCKED_S)
        self.requests.forget(placement.id)
        return rejection
