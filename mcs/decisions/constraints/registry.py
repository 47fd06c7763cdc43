"""The list of all constraints."""

from __future__ import annotations

from mcs.decisions.constraints.backoff import BackoffConstraint
from mcs.decisions.constraints.cluster_status import ClusterStatusConstraint
from mcs.decisions.constraints.consent import ConsentConstraint
from mcs.decisions.constraints.constraint import Constraint
from mcs.decisions.constraints.namespace_rules import NamespaceRuleConstraint
from mcs.decisions.constraints.node_pools import NodePoolConstraint
from mcs.decisions.constraints.pin import PinConstraint
from mcs.decisions.constraints.references import ReferenceConstraint
from mcs.decisions.constraints.runtime_classes import RuntimeClassConstraint
from mcs.decisions.constraints.source_limits import SourceLimits
from mcs.decisions.constraints.topology import TopologyConstraint
from mcs.decisions.constraints.valid_pod import ValidPodConstraint
from mcs.decisions.constraints.volumes import VolumeConstraint

CONSTRAINTS: list[type[Constraint]] = [
    ValidPodConstraint,
    PinConstraint,
    ClusterStatusConstraint,
    NamespaceRuleConstraint,
    ConsentConstraint,
    ReferenceConstraint,
    VolumeConstraint,
    BackoffConstraint,
    RuntimeClassConstraint,
    SourceLimits,
    NodePoolConstraint,
    TopologyConstraint,
]
"""The constraints in the order of their evaluation.

The first exclusion of a cluster is recorded in the log, so the order must not change.
"""
