"""The types for what one cluster grants, and for the two clusters whose consent is examined."""

from __future__ import annotations

from enum import StrEnum
from typing import NamedTuple

from mcs.install.checks.consent.facts import ConsentFacts
from mcs.kubernetes.objects.tenancy import (
    SourceRule,
    find_source_rule,
    get_creator,
    resolve_source_rules,
)
from mcs.names import ALL_SOURCES


class GrantState(StrEnum):
    """Whether an ability is granted. If findings differ, the state that is listed first applies.

    `PARTIAL` means that only some objects are covered, and `UNUSED` that there are no objects.
    """

    MISSING = "missing"
    UNKNOWN = "unknown"
    PARTIAL = "partial"
    GRANTED = "granted"
    UNUSED = "unused"


class ConsentFinding(NamedTuple):
    """One thing that a cluster grants or lacks, with the commands that grant what is missing."""

    state: GrantState
    text: str
    commands: tuple[str, ...] = ()


class ClusterPair(NamedTuple):
    """A namespace, a source in which its pods are created, and a target in which they could run."""

    namespace: str
    source: ConsentFacts
    target: ConsentFacts

    def find_rule(self, source: str = "") -> SourceRule:
        """Return the entry of the target's TenancyPolicy for a source, by default this pair's."""
        rules = resolve_source_rules(self.target.policy) if self.target.policy else {}
        return find_source_rule(rules, source or self.source.name)

    @property
    def creator(self) -> str:
        """The source for which the target has created or would create the namespace, or ""."""
        if self.target.namespace is not None:
            return get_creator(self.target.namespace)
        return self.source.name if self.find_rule().reported.matches(self.namespace) else ""

    def format_label_command(self, cluster: ConsentFacts, *labels: str) -> str:
        """Return the command that labels the namespace in a cluster."""
        return cluster.format_kubectl("label", "namespace", self.namespace, *labels, "--overwrite")


def report_granted(text: str) -> ConsentFinding:
    """Return the finding that the object in `text` grants an ability."""
    return ConsentFinding(GrantState.GRANTED, text)


def report_missing(text: str, *commands: str) -> ConsentFinding:
    """Return the finding that an ability is missing until someone runs `commands`."""
    return ConsentFinding(GrantState.MISSING, text, commands)


def report_labels(cluster: ConsentFacts, prefix: str, peer: str) -> ConsentFinding:
    """Return the finding that the namespace's labels for `peer` grant an ability."""
    keys = (prefix + peer, prefix + ALL_SOURCES)
    labels = " and ".join(f"{key}={cluster.labels[key]}" for key in keys if key in cluster.labels)
    return report_granted(f"namespace label {labels}")
