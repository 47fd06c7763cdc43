"""The parts of node selectors, node affinity, taints and tolerations that affect placement."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, Literal

from mcs.events import groups
from mcs.events.event import Count, EventPart, SinceSchema7

TopologyKind = Literal["spread", "affinity", "anti-affinity"]
HOSTNAME_LABEL: Final = "kubernetes.io/hostname"
"""The label that repeats a node's name (`LabelHostname` in k8s.io/api/core/v1)."""

MAX_TOPOLOGY_RULES: Final = 8
"""The most topology rules of one pod that the scheduler applies."""

LARGE_CONSTRAINTS_BYTES: Final = 2048
"""Constraints whose JSON has at least this size are stored once for all pods that have them.

Do not change this value, because stored state digests depend on it.
"""


class Toleration(EventPart, frozen=True, kw_only=True):
    """An entry of a pod's `spec.tolerations`.

    An empty key with the operator `Exists` tolerates every taint.
    """

    key: str = ""
    operator: str = "Equal"
    value: str = ""
    effect: str = ""


class Taint(EventPart, frozen=True, kw_only=True):
    """An entry of a node's `spec.taints`."""

    key: str
    value: str = ""
    effect: str = ""


class Requirement(EventPart, frozen=True, kw_only=True):
    """A requirement on a label or field of a node.

    The operator is `In`, `NotIn`, `Exists`, `DoesNotExist`, `Gt` or `Lt`.
    """

    key: str
    operator: str
    values: tuple[str, ...] = ()

    def holds(self, labels: Mapping[str, str]) -> bool:
        """Return whether the labels satisfy this requirement."""
        value = labels.get(self.key)
        match self.operator:
            case "In":
                return value is not None and value in self.values
            case "NotIn":
                return value is None or value not in self.values
            case "Exists":
                return value is not None
            case "DoesNotExist":
                return value is None
            case "Gt" | "Lt":
                return self._compare_number(value)
            case _:
                # An operator from a newer version of Kubernetes matches no node.
                return False

    def _compare_number(self, value: str | None) -> bool:
        try:
            left, right = int(value or ""), int(self.values[0])
        except (ValueError, IndexError):
            return False
        return left > right if self.operator == "Gt" else left < right


class NodeSelectorTerm(EventPart, frozen=True, kw_only=True):
    """A node selector term, which matches a node if all of its requirements hold.

    As in Kubernetes, an empty term matches no node.
    """

    labels: tuple[Requirement, ...] = ()
    fields: tuple[Requirement, ...] = ()


class Preference(EventPart, frozen=True, kw_only=True):
    """A preferred node selector term, with a weight from 1 to 100."""

    weight: Count
    term: NodeSelectorTerm


class TopologyRule(EventPart, frozen=True, kw_only=True):
    """A topology spread constraint or a pod affinity term that affects the choice of a cluster.

    Attributes:
        kind: The type of the rule.
        key: The `topologyKey`.
        selector: The digest of the label selector. Pods of one source and namespace that have the
            same digest are replicas of each other. It is empty for an affinity to other pods.
        weight: The weight of a preferred rule, or 0 if the rule is required.
        max_skew: The `maxSkew` of a spread constraint.
        min_domains: The `minDomains` of a spread constraint.
    """

    kind: TopologyKind
    key: str
    selector: str = ""
    weight: Count = 0
    max_skew: Count = 1
    min_domains: Count = 1


class Constraints(EventPart, frozen=True, kw_only=True):
    """The requirements and preferences that a pod has for its node.

    Attributes:
        selector: The pod's `nodeSelector`.
        affinity: The required node selector terms, one of which must match. None if the pod has no
            required node affinity.
        tolerations: The pod's tolerations.
        preferred: The preferred node affinity.
        overhead: The part of the pod's requests that the RuntimeClass in its source added. Each
            target adds the overhead of its own RuntimeClass instead.
        topology: The rules that relate the pod's location to the locations of other pods.
    """

    selector: dict[str, str] = {}
    affinity: tuple[NodeSelectorTerm, ...] | None = None
    tolerations: tuple[Toleration, ...] = ()
    preferred: tuple[Preference, ...] = ()
    overhead: SinceSchema7[dict[str, Count]] = {}
    topology: SinceSchema7[tuple[TopologyRule, ...]] = ()


class Dependency(EventPart, frozen=True, kw_only=True, order=True):
    """An object that a pod refers to by kind and name.

    If `optional` is true, the pod also runs without the object.
    """

    kind: str
    name: str
    optional: bool = False

    def __str__(self) -> str:
        return f"{self.kind} {self.name}"


# Earlier releases used these names, which must stay importable.
Group = groups.Group
Term = NodeSelectorTerm
