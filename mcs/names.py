"""Names of clusters, pods, placements and delegates, and keys of annotations and labels.

A cluster's name is part of subjects, node names and pod names, hence an RFC 1123 label of at most
59 characters (``mcs-<name>`` must be a label of 63). Names that start with ``_`` are reserved.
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
MAX_POD_NAME: Final = 253
CLOCK: Final = ClusterName("_clock")
OPERATOR: Final = ClusterName("_operator")
NO_CLUSTER: Final = ClusterName("_")  # in subjects of decisions without a target or source

SCHEDULER_NAME: Final = "mcs"  # spec.schedulerName of proxies: kube-scheduler ignores them
EXEC_ROLE: Final = "mcs-agent-exec"  # it lets agents run commands in pods of a namespace
GATE: Final = "multicluster-scheduler/placement"
"""The scheduling gate of an elected pod that may run in its own cluster, until that is decided."""
VIRTUAL_NODE_PREFIX: Final = "mcs-"
PROSPECTIVE: Final = "+"
"""Begins the names of nodes that an autoscaler may still add: no real node has such a name."""
NAMESPACE_LABEL: Final = "multicluster-scheduler"  # on namespaces whose pods mcs may place
NAMESPACE_ENABLED: Final = "enabled"
SOURCE_LABELS: Final = "from.multicluster-scheduler/"
"""In a target, ``from.multicluster-scheduler/c1=enabled`` on a Namespace, a ServiceAccount or a
PersistentVolumeClaim opens it to the pods of cluster ``c1``."""
ALL_SOURCES: Final = "ALL"  # no cluster has this name: it has capital letters
OPEN_NAMESPACE: Final = {
    NAMESPACE_LABEL: NAMESPACE_ENABLED,
    SOURCE_LABELS + ALL_SOURCES: NAMESPACE_ENABLED,
}
"""The labels of a namespace that is open to the pods of every cluster."""
VIRTUAL_NODE_TAINT: Final = "virtual-kubelet.io/provider"
PROVIDER: Final = "mcs"
DEFAULT_DOMAIN: Final = "multicluster.admiralty.io"
PLACEMENT: Final = "placement"  # the annotation ``Keys.placement``, in any domain

_LABEL = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?\Z")
_ATTEMPT = re.compile(r"(0|[1-9][0-9]{0,8})\Z")  # one way to write each number


class PodKey(msgspec.Struct, frozen=True, order=True):
    """Namespace and name of a pod in one cluster."""

    namespace: str
    name: str

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}"


class Keys(msgspec.Struct, frozen=True):
    """Annotation, label and finalizer keys under one domain (the domain is a setting)."""

    domain: str = DEFAULT_DOMAIN

    def key(self, word: str) -> str:
        """``<domain>/<word>``."""
        return f"{self.domain}/{word}"

    @property
    def elect(self) -> str:
        """On the user's pod: mcs chooses the cluster."""
        return self.key("elect")

    @property
    def clustername(self) -> str:
        """On the user's pod: run it in this cluster."""
        return self.key("clustername")

    @property
    def prefer(self) -> str:
        """On a Namespace: the clusters that its pods prefer, the first one most."""
        return self.key("prefer")

    @property
    def group(self) -> str:
        """On the user's pod: the name of the group that is placed all or none."""
        return self.key("group")

    @property
    def group_size(self) -> str:
        """On the user's pod: how many of its group must be placed at once."""
        return self.key("group-size")

    @property
    def group_placement(self) -> str:
        """On the user's pod: ``one-cluster`` (the default) or ``spread``."""
        return self.key("group-placement")

    @property
    def set_aside(self) -> str:
        """On the proxy: what its user stated and it must not show (JSON, as in a pod spec)."""
        return self.key("set-aside")

    @property
    def creator(self) -> str:
        """On proxy and delegate: the name of the user who created the pod."""
        return self.key("creator")

    @property
    def creator_groups(self) -> str:
        """On proxy and delegate: the groups of that user, one a line."""
        return self.key("creator-groups")

    @property
    def placement(self) -> str:
        """On an elected pod that runs in its own cluster: its placement."""
        return self.key(PLACEMENT)

    @property
    def force_local(self) -> str:
        """Annotation on a gated pod: an administrator removes the gate of mcs on purpose."""
        return self.key("force-local")

    @property
    def quota(self) -> str:
        """On a ClusterQueue of Kueue: its share of the federation, such as ``50%``."""
        return self.key("quota")

    @property
    def finalizer(self) -> str:
        """On the proxy, until its delegate is gone."""
        return self.key("delegate")

    @property
    def proxy_uid(self) -> str:
        """Label on the delegate: uid of its proxy."""
        return self.key("proxy-uid")

    @property
    def attempt(self) -> str:
        """Label on the delegate: number of the placement."""
        return self.key("attempt")

    @property
    def source(self) -> str:
        """Label on the delegate: its source cluster."""
        return self.key("source")

    @property
    def proxy_namespace(self) -> str:
        """Annotation on the delegate: namespace of its proxy."""
        return self.key("proxypod-namespace")

    @property
    def proxy_name(self) -> str:
        """Annotation on the delegate: name of its proxy."""
        return self.key("proxypod-name")

    @property
    def delegate_name(self) -> str:
        """In a ``fieldRef`` of the user's pod: the name of the pod that runs. Only those at home
        have it: delegates read their own name instead.
        """
        return self.key("delegate-name")

    @property
    def proxy_labels(self) -> str:
        """Annotation on the delegate: its proxy's labels as text, if a volume shows them."""
        return self.key("proxypod-labels")

    @property
    def mirrored(self) -> str:
        """On proxy and delegate: digests of what mcs copied there from the other one."""
        return self.key("mirrored")

    @property
    def updated(self) -> str:
        """On the delegate: the digest of the user's pod that it was last made equal to."""
        return self.key("updated")

    def creators(self) -> tuple[str, str]:
        """The annotations about the user who created the pod."""
        return self.creator, self.creator_groups

    @property
    def replicas(self) -> str:
        """Annotation on some delegates: the replicas of its DelegateSet, when they changed."""
        return self.key("replicas")

    @property
    def copies(self) -> str:
        """Annotation on the delegate: the ConfigMaps and Secrets whose copies it uses (JSON)."""
        return self.key("copies")

    @property
    def copy_of(self) -> str:
        """Annotation on the copy of a ConfigMap or Secret: the original's name."""
        return self.key("copy-of")

    @property
    def own(self) -> str:
        """Label on a ConfigMap or Secret that each cluster has for itself: no copy replaces it."""
        return self.key("own")

    @property
    def target(self) -> str:
        """Label on a virtual node: the target that it represents."""
        return self.key("target")

    @property
    def local(self) -> str:
        """Label on the virtual node that represents the source cluster itself."""
        return self.key("local")

    @property
    def cluster_labels(self) -> str:
        """Annotation on the ``local`` virtual node: the cluster's labels, as ``a=1,b=2``."""
        return self.key("cluster-labels")

    @property
    def delegate_ips(self) -> str:
        """Annotation on the proxy: the delegate's pod IPs, comma separated."""
        return self.key("delegate-pod-ips")

    def ours(self, key: str) -> bool:
        """Whether mcs owns this annotation or label key."""
        return key.startswith(self.domain + "/")


def cluster_name(text: str) -> ClusterName:
    """``text`` as a cluster's name.

    Raises:
        BadName: it is not an RFC 1123 label of at most 59 characters.
    """
    if len(text) > MAX_CLUSTER_NAME or not _LABEL.match(text):
        raise BadName(
            f"{text!r} cannot name a cluster: use lower-case letters, digits and '-', "
            f"at most {MAX_CLUSTER_NAME} characters, starting and ending with a letter or digit"
        )
    return ClusterName(text)


def placement_id(uid: str, attempt: int) -> PlacementId:
    """Id of one attempt to run a proxy: ``<proxy uid>.<attempt>``."""
    return PlacementId(f"{uid}.{attempt}")


def split_placement(placement: str) -> tuple[ProxyUid, int]:
    """Proxy uid and attempt of a placement id.

    Raises:
        BadName: not ``<uid>.<number>``.
    """
    uid, _, attempt = placement.rpartition(".")
    if not uid or not _ATTEMPT.match(attempt):
        raise BadName(f"{placement!r} is not a placement id (<proxy uid>.<attempt>)")
    return ProxyUid(uid), int(attempt)


def is_virtual_name(node: str | None) -> bool:
    """Whether only a virtual node has such a name."""
    return bool(node) and str(node).startswith(VIRTUAL_NODE_PREFIX)


def virtual_node(target: str) -> str:
    """Name of the virtual node that represents ``target`` in every source cluster."""
    return VIRTUAL_NODE_PREFIX + target


def prospective_node(pool: str, number: int) -> str:
    """Name of a node that an autoscaler may still add to ``pool``; numbers count from 1."""
    return f"{PROSPECTIVE}{pool}/{number}"


def pool_to_grow(node: str) -> str:
    """The pool of such a node; empty for every other one."""
    return node[1:].rpartition("/")[0] if node[:1] == PROSPECTIVE else ""


def delegate_name(source: str, pod: PodKey, *, salt: str = "") -> str:
    """Name of a delegate pod: ``<source>-<namespace>-<pod>``.

    With more than 253 characters, or with a ``salt`` (the proxy's uid, when another live placement
    in that namespace has this name), it is cut and ends in ten hex digits of the SHA-256 of its
    parts joined by ``/``, as Admiralty joins names.
    """
    plain = f"{source}-{pod.namespace}-{pod.name}"
    if len(plain) <= MAX_POD_NAME and not salt:
        return plain
    parts = [source, pod.namespace, pod.name, *([salt] if salt else [])]
    digest = hashlib.sha256("/".join(parts).encode()).hexdigest()[:10]
    return f"{plain[: MAX_POD_NAME - len(digest) - 1].rstrip('-.')}-{digest}"
