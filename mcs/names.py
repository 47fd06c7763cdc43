"""Names of clusters, pods, placements and delegates, and keys of annotations and labels.

A cluster's name becomes part of NATS subjects, node names and pod names. It must therefore be an
RFC 1123 label of at most 59 characters, so that `mcs-<name>` fits into the 63 characters of a
label. Names that start with `_` are reserved.
"""

from __future__ import annotations

import hashlib
import re
from typing import Final, NewType

import msgspec

from mcs.errors import BadName

ClusterName = NewType("ClusterName", str)
ProxyUid = NewType("ProxyUid", str)
PlacementId = NewType("PlacementId", str)

MAX_CLUSTER_NAME: Final = 59
MAX_NAMESPACE_NAME: Final = 63
MAX_POD_NAME: Final = 253
# Reserved cluster names for observations that come from the scheduler's clock or an operator.
CLOCK: Final = ClusterName("_clock")
OPERATOR: Final = ClusterName("_operator")
# The placeholder for the cluster name in the NATS subject of a decision that has no target or no
# source.
NO_CLUSTER: Final = ClusterName("_")

# The `spec.schedulerName` of proxies, which makes kube-scheduler ignore them.
SCHEDULER_NAME: Final = "mcs"
# The RBAC role that allows agents to run commands in the pods of a namespace.
EXEC_ROLE: Final = "mcs-agent-exec"
GATE: Final = "multicluster-scheduler/placement"
"""The scheduling gate that holds an elected pod that may run locally, until the pod is placed."""
VIRTUAL_NODE_PREFIX: Final = "mcs-"
PROSPECTIVE_NODE_PREFIX: Final = "+"
"""The name prefix of nodes that an autoscaler may still add. Real node names cannot contain it."""
# The label that enables mcs for the pods of a namespace.
NAMESPACE_LABEL: Final = "multicluster-scheduler"
NAMESPACE_ENABLED: Final = "enabled"
SOURCE_LABELS: Final = "from.multicluster-scheduler/"
"""The prefix of the labels with which a target admits pods from a source.

For example, `from.multicluster-scheduler/c1=enabled` on a Namespace, a ServiceAccount or a
PersistentVolumeClaim allows pods from cluster `c1` to use that object.
"""
# The wildcard for all sources. It cannot be a cluster's name, because it is in upper case.
ALL_SOURCES: Final = "ALL"
OPEN_NAMESPACE: Final = {
    NAMESPACE_LABEL: NAMESPACE_ENABLED,
    SOURCE_LABELS + ALL_SOURCES: NAMESPACE_ENABLED,
}
"""The labels of a namespace that accepts pods from every cluster."""
TARGET_LABELS: Final = "to.multicluster-scheduler/"
"""The prefix of the labels with which a source opens its Services and identities to a target.

See `mcs.kubernetes.consent`.
"""
STORAGE_LABELS: Final = "volumes.multicluster-scheduler/"
"""The prefix of the Namespace labels with which a source lets a target store its new claims."""
RELAY_APP: Final = "mcs-relay"
"""The name of the relay's Deployment, Service and ServiceAccount."""
STAND_IN_PORT: Final = 10200
"""The port on which the relay accepts connections from stand-in pods."""
REPLICA_PORT: Final = 10201
"""The port on which the replicas of the relay check that the other replicas are running."""
ALIAS_PORTS: Final = range(20_000, 30_000)
"""The ports on which the relay accepts connections to the Services of sources."""
EXCLUDE_FROM_BACKUP: Final = {"velero.io/exclude-from-backup": "true"}
"""The labels that make Velero skip an object that mcs recreates, and that only mcs may create."""
OUT_OF_SERVICE_TAINT: Final = "node.kubernetes.io/out-of-service"
VIRTUAL_NODE_TAINT: Final = "virtual-kubelet.io/provider"
PROVIDER: Final = "mcs"
DEFAULT_DOMAIN: Final = "multicluster.admiralty.io"
# The key of the annotation that holds a local pod's placement id, without the domain prefix.
PLACEMENT: Final = "placement"
HOLD: Final = "hold"
HOLD_LIST: Final = "hold-list"
PROXY_UID: Final = "proxy-uid"

_LABEL = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?\Z")
_OBJECT_NAME = re.compile(r"[a-z0-9][-.a-z0-9]{0,252}\Z")
# An attempt number must not have leading zeros, so that each attempt has exactly one placement id.
_ATTEMPT = re.compile(r"(0|[1-9][0-9]{0,8})\Z")


class PodKey(msgspec.Struct, frozen=True, order=True):
    """The namespace and name of a pod in one cluster."""

    namespace: str
    name: str

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}"


class Keys(msgspec.Struct, frozen=True):
    """The annotation, label and finalizer keys of mcs, under a configurable domain."""

    domain: str = DEFAULT_DOMAIN

    def key(self, name: str) -> str:
        """Return the key `<domain>/<name>`."""
        return f"{self.domain}/{name}"

    @property
    def elect_annotation(self) -> str:
        """The pod annotation that lets mcs choose the pod's cluster."""
        return self.key("elect")

    @property
    def clustername_annotation(self) -> str:
        """The pod annotation that pins the pod to one cluster."""
        return self.key("clustername")

    @property
    def preferred_targets_annotation(self) -> str:
        """The annotation that lists the preferred targets for a Namespace's pods, best first."""
        return self.key("prefer")

    @property
    def identity_annotation(self) -> str:
        """The pod annotation whose value `target` declines the ServiceAccount of the source."""
        return self.key("identity")

    @property
    def allow_remote_annotation(self) -> str:
        """The annotation that lets a pod run remotely although it depends on its source.

        For example, a pod with a mesh sidecar stays in its source by default.
        """
        return self.key("allow-remote")

    @property
    def tokens_annotation(self) -> str:
        """The delegate annotation that names the Secret with the tokens from its source."""
        return self.key("tokens")

    @property
    def group_annotation(self) -> str:
        """The pod annotation that names the pod's group, which is placed all or nothing."""
        return self.key("group")

    @property
    def group_size_annotation(self) -> str:
        """The pod annotation for the number of group members that must be placed together."""
        return self.key("group-size")

    @property
    def group_placement_annotation(self) -> str:
        """The pod annotation that keeps a group in `one-cluster` (default) or lets it `spread`."""
        return self.key("group-placement")

    @property
    def removed_fields_annotation(self) -> str:
        """The proxy annotation that stores, as JSON, the pod fields that the webhook removed."""
        return self.key("set-aside")

    @property
    def runtime_class_labels_annotation(self) -> str:
        """The proxy annotation that lists the node selector keys of the source's RuntimeClass."""
        return self.key("runtime-class-labels")

    @property
    def injected_annotation(self) -> str:
        """The annotation that lists the pull secrets, requests and limits that webhooks added."""
        return self.key("injected")

    @property
    def creator_annotation(self) -> str:
        """The proxy and delegate annotation that names the user who created the pod."""
        return self.key("creator")

    @property
    def creator_groups_annotation(self) -> str:
        """The proxy and delegate annotation that lists the creator's groups, one per line."""
        return self.key("creator-groups")

    @property
    def placement_annotation(self) -> str:
        """The annotation that holds the placement id of an elected pod that runs locally.

        On a proxy that has lost its gate, the value is `<uid>.waiting` instead.
        """
        return self.key(PLACEMENT)

    @property
    def hold_label(self) -> str:
        """The label that makes the API server refuse to bind a proxy that has lost its gate."""
        return self.key(HOLD)

    @property
    def hold_list(self) -> str:
        """The Namespace annotation that lists held pods, and the label that activates the list."""
        return self.key(HOLD_LIST)

    @property
    def force_local_annotation(self) -> str:
        """The pod annotation that lets an administrator remove the scheduling gate of mcs."""
        return self.key("force-local")

    @property
    def switched_off_annotation(self) -> str:
        """The annotation on the namespace of mcs that records when mcs was switched off."""
        return self.key("switched-off")

    @property
    def queue_quota_annotation(self) -> str:
        """The annotation for a Kueue ClusterQueue's share of the federation, such as `50%`."""
        return self.key("quota")

    @property
    def proxy_finalizer(self) -> str:
        """The finalizer that keeps a proxy until its delegate is gone."""
        return self.key("delegate")

    @property
    def proxy_uid_label(self) -> str:
        """The delegate label that holds the uid of its proxy."""
        return self.key(PROXY_UID)

    @property
    def attempt_label(self) -> str:
        """The delegate label that holds the attempt number of its placement."""
        return self.key("attempt")

    @property
    def source_label(self) -> str:
        """The delegate label that names its source cluster."""
        return self.key("source")

    @property
    def proxy_namespace_annotation(self) -> str:
        """The delegate annotation that holds the namespace of its proxy."""
        return self.key("proxypod-namespace")

    @property
    def proxy_name_annotation(self) -> str:
        """The delegate annotation that holds the name of its proxy."""
        return self.key("proxypod-name")

    @property
    def delegate_name_annotation(self) -> str:
        """The annotation that gives a `fieldRef` the name of the pod that runs the containers.

        Only local pods have this annotation. Delegates read their own name instead.
        """
        return self.key("delegate-name")

    @property
    def proxy_labels_annotation(self) -> str:
        """The annotation with the proxy's labels, on delegates that older versions created."""
        return self.key("proxypod-labels")

    @property
    def mirrored_digests_annotation(self) -> str:
        """The annotation that tracks which values mcs copied between a proxy and its delegate.

        It holds a digest of each copied value.
        """
        return self.key("mirrored")

    @property
    def manifest_digest_annotation(self) -> str:
        """The annotation with the digest of the pod manifest last applied to a delegate."""
        return self.key("updated")

    @property
    def spec_digest_annotation(self) -> str:
        """The annotation with the digest of the user's pod spec last applied to a delegate."""
        return self.key("spec-digest")

    @property
    def refused_changes_annotation(self) -> str:
        """The delegate annotation that says why the target refused a resize or debug container."""
        return self.key("refused-changes")

    def get_creator_annotation_keys(self) -> tuple[str, str]:
        """Return the keys of the annotations that identify the user who created the pod."""
        return self.creator_annotation, self.creator_groups_annotation

    @property
    def replicas_annotation(self) -> str:
        """The annotation that mcs updates on one delegate when its DelegateSet's size changes.

        The update makes Kubernetes recompute the PodDisruptionBudgets that select the delegate.
        """
        return self.key("replicas")

    @property
    def copies_annotation(self) -> str:
        """The annotation with a JSON list of the copied ConfigMaps and Secrets of a delegate."""
        return self.key("copies")

    @property
    def service_aliases_annotation(self) -> str:
        """The annotation that lists the alias Services whose addresses are in a delegate's spec."""
        return self.key("service-aliases")

    @property
    def peer_services_annotation(self) -> str:
        """The annotation that lists the Services through which a delegate finds its peers."""
        return self.key("peer-services")

    @property
    def copy_of_annotation(self) -> str:
        """The annotation on a copied ConfigMap or Secret that names the original."""
        return self.key("copy-of")

    @property
    def no_overwrite_label(self) -> str:
        """The label that stops mcs from replacing a ConfigMap or Secret with a source's copy."""
        return self.key("own")

    @property
    def target_label(self) -> str:
        """The virtual node label that names the target that the node represents."""
        return self.key("target")

    @property
    def local_virtual_node_label(self) -> str:
        """The label that marks the virtual node that represents the source cluster itself."""
        return self.key("local")

    @property
    def allow_resize_annotation(self) -> str:
        """The virtual node annotation that lets the node show the CPU and memory for resizes."""
        return self.key("allow-resize")

    @property
    def cluster_labels_annotation(self) -> str:
        """The annotation on the local virtual node with the cluster's labels, as `a=1,b=2`."""
        return self.key("cluster-labels")

    @property
    def delegate_ips_annotation(self) -> str:
        """The proxy annotation that lists the delegate's pod IPs, separated by commas."""
        return self.key("delegate-pod-ips")

    @property
    def stand_in_annotation(self) -> str:
        """The pod annotation that requests or declines a stand-in: `true`, `false` or ports."""
        return self.key("stand-in")

    @property
    def stand_in_label(self) -> str:
        """The label of a stand-in pod that holds the uid of its proxy."""
        return self.key("stand-in-for")

    @property
    def stand_in_route_annotation(self) -> str:
        """The annotation of a stand-in pod that describes, as JSON, the remote pod behind it."""
        return self.key("stand-in-route")

    @property
    def volume_cluster_label(self) -> str:
        """The label of a held or remote claim, and of its placeholder, that names the target."""
        return self.key("volume-cluster")

    @property
    def claim_hold(self) -> str:
        """The key of a held claim's finalizer and label. The label has the guest claim's UID."""
        return self.key("claim-hold")

    @property
    def abandoned_guest_annotation(self) -> str:
        """The claim annotation with the UID of the last guest claim that no pod has used."""
        return self.key("abandoned-guest")

    @property
    def guest_state_label(self) -> str:
        """The label that marks a guest claim, and holds its `GuestState`."""
        return self.key("guest")

    @property
    def guest_users_annotation(self) -> str:
        """The annotation that lists the placements that may be the first to use a guest claim."""
        return self.key("mounted-by")

    def is_mcs_key(self, key: str) -> bool:
        """Return whether an annotation or label key belongs to mcs."""
        return key.startswith(self.domain + "/")


def parse_cluster_name(text: str) -> ClusterName:
    """Validate `text` as a cluster name, and return it.

    Raises:
        BadName: `text` is not an RFC 1123 label of at most 59 characters.
    """
    if len(text) > MAX_CLUSTER_NAME or not _LABEL.match(text):
        raise BadName(
            f"{text!r} is not a valid cluster name: use lower-case letters, digits and '-', "
            f"at most {MAX_CLUSTER_NAME} characters, starting and ending with a letter or digit"
        )
    return ClusterName(text)


def is_namespace_name(text: str) -> bool:
    """Return whether Kubernetes accepts `text` as the name of a namespace."""
    return len(text) <= MAX_NAMESPACE_NAME and _LABEL.match(text) is not None


def is_object_name(text: str) -> bool:
    """Return whether `text` looks like an object's name, and is safe in the path of a request."""
    return _OBJECT_NAME.match(text) is not None


def format_placement_id(uid: str, attempt: int) -> PlacementId:
    """Return the id of one attempt to run a proxy, `<proxy uid>.<attempt>`."""
    return PlacementId(f"{uid}.{attempt}")


def split_placement_id(placement: str) -> tuple[ProxyUid, int]:
    """Split a placement id into the proxy's uid and the attempt number.

    Raises:
        BadName: The id does not have the form `<uid>.<number>`.
    """
    uid, _, attempt = placement.rpartition(".")
    # Nearly all pods are placed only once, so most calls can skip the regular expression.
    if not uid or not (attempt == "1" or _ATTEMPT.match(attempt)):
        raise BadName(f"{placement!r} is not a placement id (<proxy uid>.<attempt>)")
    return ProxyUid(uid), int(attempt)


def format_waiting_mark(uid: str) -> str:
    """Return the value of the placement annotation for a proxy that waits without a gate."""
    return f"{uid}.waiting"


def is_virtual_node_name(node: str | None) -> bool:
    """Return whether a node name has the prefix that is reserved for virtual nodes."""
    return bool(node) and str(node).startswith(VIRTUAL_NODE_PREFIX)


def format_virtual_node_name(target: str) -> str:
    """Return the name of the virtual node that represents `target` in every source cluster."""
    return VIRTUAL_NODE_PREFIX + target


def format_stand_in_namespace(namespace: str) -> str:
    """Return the namespace of the stand-in pods, given the namespace in which the agent runs."""
    return f"{namespace}-stand-ins"


def format_prospective_node_name(pool: str, number: int) -> str:
    """Return the name of a node that an autoscaler may still add to `pool`.

    Numbers start at 1.
    """
    return f"{PROSPECTIVE_NODE_PREFIX}{pool}/{number}"


def get_pool_of_prospective_node(node: str) -> str:
    """Return the node pool of a prospective node, or an empty string for any other node name."""
    return node[1:].rpartition("/")[0] if node[:1] == PROSPECTIVE_NODE_PREFIX else ""


def format_delegate_name(source: str, pod: PodKey, *, salt: str = "") -> str:
    """Return the name of a delegate pod, which is normally `<source>-<namespace>-<pod>`.

    If the name would exceed 253 characters, or if there is a salt, it is truncated as needed and
    gets a hash suffix. As in Admiralty, the suffix is the first ten hex digits of the SHA-256 of
    the parts joined by `/`.

    Args:
        source: The source cluster.
        pod: The namespace and name of the proxy.
        salt: The proxy's uid, if another live placement in the namespace has the same name.
    """
    plain = f"{source}-{pod.namespace}-{pod.name}"
    if len(plain) <= MAX_POD_NAME and not salt:
        return plain
    parts = [source, pod.namespace, pod.name, *([salt] if salt else [])]
    digest = hashlib.sha256("/".join(parts).encode()).hexdigest()[:10]
    return f"{plain[: MAX_POD_NAME - len(digest) - 1].rstrip('-.')}-{digest}"
