"""Translates Kubernetes objects into the observations that an agent reports.

The same object always gives an equal event, so an observer can skip what it reported already.
Objects that neither provide nor use capacity give None: virtual nodes, and pods that have ended or
have no node.
"""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.errors import BadManifest, BadQuantity
from mcs.events.constraints import Taint
from mcs.events.observations import (
    DelegateObserved,
    NodeObserved,
    Phase,
    PodObserved,
    ProxyDeleting,
    ProxyObserved,
    VirtualNodeObserved,
)
from mcs.kubernetes.kinds import Node, Pod, Raw
from mcs.kubernetes.nodes.node_pools import KARPENTER_POOL
from mcs.kubernetes.objects.copies import name_originals
from mcs.kubernetes.objects.dependencies import dependencies
from mcs.kubernetes.objects.results import results_needs
from mcs.kubernetes.pods.constraints import constraints, gates
from mcs.kubernetes.pods.mirror_record import own_annotations, without_mirrored
from mcs.kubernetes.pods.ownership import home_placement, is_virtual
from mcs.kubernetes.pods.pod_groups import readable_group
from mcs.kubernetes.pods.resource_requests import bound_requests, effective_requests
from mcs.kubernetes.pods.user_pod import user_pod
from mcs.kubernetes.status import delegate_status
from mcs.kubernetes.status.delegate_start import has_started, start_problem, unschedulable
from mcs.names import SCHEDULER_NAME, VIRTUAL_NODE_PREFIX, Keys, PlacementId, is_virtual_name
from mcs.quantities import Resources, parse_all

POOL_LABELS: Final = (
    "cloud.google.com/gke-nodepool",
    "agentpool",
    "eks.amazonaws.com/nodegroup",
    KARPENTER_POOL,
)
DEFAULT_POOL: Final = "default"
MAX_BYTES: Final = 32 * 1024
"""Of a pod in the log, or of what others annotated on its delegate: a tenant fills no disk."""
MAX_PROBLEM: Final = 200  # characters: the log has it once for each cluster
MAX_USER: Final = 256  # characters: of a name that a certificate or an identity provider gave

_encoder: Final = msgspec.json.Encoder()


def node_observed(node: Node, keys: Keys) -> NodeObserved | None:
    """A real node; None for a virtual one.

    Raises:
        BadQuantity: an allocatable amount is invalid.
    """
    if is_virtual(node):
        return None
    labels = node.metadata.labels or {}
    return NodeObserved(
        name=node.metadata.name,
        allocatable=parse_all(node.status.allocatable or {}),
        labels=dict(sorted(labels.items())),
        taints=tuple(
            Taint(key=taint.key, value=taint.value or "", effect=taint.effect)
            for taint in node.spec.taints or ()
        ),
        ready=any(
            condition.type == "Ready" and condition.status == "True"
            for condition in node.status.conditions or ()
        ),
        cordoned=bool(node.spec.unschedulable),
        pool=pool(labels, keys),
    )


def pool(labels: dict[str, str], keys: Keys) -> str:
    """The node pool of a node: the label of mcs, else that of the cloud provider, else
    ``default``.
    """
    for key in (keys.key("nodepool"), *POOL_LABELS):
        if name := labels.get(key):
            return name
    return DEFAULT_POOL


def virtual_node_observed(node: Node, keys: Keys) -> VirtualNodeObserved | None:
    """The state of a virtual node; None for another node."""
    target = (node.metadata.labels or {}).get(keys.target, "")
    if not is_virtual(node) or not target:
        return None
    return VirtualNodeObserved(target=target, cordoned=bool(node.spec.unschedulable))


def pod_observed(pod: Pod) -> PodObserved | None:
    """What a pod of others uses on its node, or needs if kube-scheduler finds none for it (``node``
    is empty then); None if that is not known yet, or if the pod has ended.

    Raises:
        BadQuantity: a requested amount is invalid.
    """
    if phase_of(pod).ended or not (pod.spec.node_name or lacks_node(pod)):
        return None
    return PodObserved(
        uid=pod.metadata.uid,
        namespace=pod.metadata.namespace,
        name=pod.metadata.name,
        node=pod.spec.node_name or "",
        requests=bound_requests(pod) if pod.spec.node_name else effective_requests(pod.spec),
        priority=pod.spec.priority or 0,
    )


def lacks_node(pod: Pod) -> bool:
    """Whether kube-scheduler finds no node for a pod."""
    if pod.spec.node_name or pod.metadata.deletion_timestamp:
        return False
    return bool(unschedulable(pod.status.conditions or ()))


def proxy_observed(pod: Pod, keys: Keys) -> ProxyObserved:
    """The observation of a proxy: what placement must know of the pod that its user wrote, or the
    problem with it. One that has a node in its own cluster is never placed again.
    """
    ended = phase_of(pod).ended
    bare = ProxyObserved(
        uid=pod.metadata.uid,
        namespace=pod.metadata.namespace,
        name=pod.metadata.name,
        created=pod.metadata.creation_timestamp or "",
        priority=pod.spec.priority or 0,
        ended=ended,
        group=readable_group(pod, keys),
        user=(pod.metadata.annotations or {}).get(keys.creator, "")[:MAX_USER],
    )
    try:
        home = home_placement(pod, keys) is not None
        if home and pod.spec.node_name:
            requests, needed = effective_requests(pod.spec), constraints(pod.spec)
            return msgspec.structs.replace(bare, requests=requests, constraints=needed)
        user = user_pod(pod, keys)
        observed = msgspec.structs.replace(
            bare,
            digest="" if home or ended else user.digest,
            gates=gates(pod.spec),
            requests=effective_requests(user.pod.spec),
            constraints=constraints(user.pod.spec, user.pod.admitted_tolerations),
            dependencies=(*dependencies(user.spec), *results_needs(pod)),
            pinned_to=_pinned_to(pod, keys),
            may_stay=pod.spec.scheduler_name != SCHEDULER_NAME,
        )
    except (BadManifest, BadQuantity) as error:
        return msgspec.structs.replace(bare, problem=str(error)[:MAX_PROBLEM])
    problem = size_problem(observed)
    return msgspec.structs.replace(bare, problem=problem) if problem else observed


def _pinned_to(pod: Pod, keys: Keys) -> str:
    """The only cluster that the pod can run in: the one that its user named, or the one that it
    left its own cluster for.
    """
    annotations = pod.metadata.annotations or {}
    if keys.placement in annotations and is_virtual_name(pod.spec.node_name):
        return (pod.spec.node_name or "").removeprefix(VIRTUAL_NODE_PREFIX)
    return annotations.get(keys.clustername, "").strip()


def log_size(described: object) -> int:
    """The bytes that this takes in the log."""
    return len(_encoder.encode(described))


def size_problem(described: object) -> str:
    """Why what placement must know of a pod is too much for the log; empty: it is not."""
    size = log_size(described)
    if size <= MAX_BYTES:
        return ""
    return (
        f"its node selector, affinity, tolerations and references to other objects have {size} "
        f"bytes in the log, which takes {MAX_BYTES}: state fewer"
    )


def proxy_deleted(pod: Pod) -> ProxyDeleting | None:
    """The requested deletion of a proxy; None: there is none."""
    if pod.metadata.deletion_timestamp is None:
        return None
    return ProxyDeleting(
        uid=pod.metadata.uid,
        namespace=pod.metadata.namespace,
        name=pod.metadata.name,
        grace_s=pod.metadata.deletion_grace_period_seconds if pod.spec.node_name else None,
    )


def delegate_observed(
    pod: Pod, placement: PlacementId, keys: Keys, *, problem: str = ""
) -> DelegateObserved:
    """The delegate of ``placement`` as it is. ``problem``: why it cannot start, by its Events.

    Raises:
        BadQuantity: a requested amount is none.
    """
    phase, status = phase_of(pod), delegate_status.shown(without_mirrored(pod, keys))
    metadata = pod.metadata
    if keys.copies in (metadata.annotations or {}):
        text = bytes(delegate_status.carried(status)).decode()
        named = name_originals(text, metadata.annotations or {}, metadata.labels or {}, keys)
        status = delegate_status.read(Raw(named.encode()))
    deleting = pod.metadata.deletion_timestamp is not None
    own = home_placement(pod, keys) is not None  # the user's annotations stay out of the log
    # A pod that a kubelet refused at home has ended as well: nobody can try it elsewhere.
    started = has_started(status, deleting=deleting) or (own and phase.ended)
    # Then kube-scheduler preempted others, and waits until they left.
    on_its_way = started or bool(pod.status.nominated_node_name)
    return DelegateObserved(
        placement=placement,
        namespace=pod.metadata.namespace,
        name=pod.metadata.name,
        uid=pod.metadata.uid,
        phase=phase,
        node=pod.spec.node_name or "",
        requests=_used(pod, phase),
        started=started,
        problem="" if on_its_way else start_problem(status) or _held(pod) or problem,
        deleting=deleting,
        annotations={} if own else _within(own_annotations(pod, keys)),
        status=delegate_status.carried(status),
    )


def _held(pod: Pod) -> str:
    """The gates by which others keep a pod from its scheduler, such as a queue manager."""
    closed = gates(pod.spec)
    return f"held there by scheduling gate {', '.join(closed)}" if closed else ""


def _within(annotations: dict[str, str]) -> dict[str, str]:
    """The annotations without those that exceed ``MAX_BYTES``."""
    kept, size = {}, 0
    for key, value in annotations.items():
        if size + (more := len(_encoder.encode((key, value)))) <= MAX_BYTES:
            kept[key], size = value, size + more
    return kept


def _used(pod: Pod, phase: Phase) -> Resources:
    """What the delegate uses on its node; without a node, what it requests."""
    if phase.ended:
        return {}
    return bound_requests(pod) if pod.spec.node_name else effective_requests(pod.spec)


def phase_of(pod: Pod) -> Phase:
    """A pod's phase; Unknown for one that this version does not know."""
    try:
        return Phase(pod.status.phase or Phase.PENDING)
    except ValueError:
        return Phase.UNKNOWN
