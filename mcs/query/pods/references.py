"""Parses the pod or workload that a user names on the command line.

The parser accepts the forms of kubectl (`NAME`, `KIND/NAME` and `KIND NAME`), and also
`NAMESPACE/NAME`. An argument with a slash is therefore ambiguous: `job/train` can be the Job
`train`, or the pod `train` in the namespace `job`. The parser returns both interpretations, and the
caller looks up which of the objects exists.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from mcs.errors import BadName
from mcs.names import PodKey

KIND_SHORT_NAMES: Final = {
    "cj": "cronjob",
    "deploy": "deployment",
    "ds": "daemonset",
    "lws": "leaderworkerset",
    "rc": "replicationcontroller",
    "rs": "replicaset",
    "sts": "statefulset",
    "wf": "workflow",
}
"""The kind of workload that each short name of kubectl stands for."""

_POD_KINDS: Final = frozenset({"po", "pod", "pods"})
# If `X/NAME` matches no object, the error message treats X as a kind if X is in this set, and as a
# namespace otherwise. Workloads of other kinds can still be looked up.
_COMMON_KINDS: Final = frozenset({"job", "jobset", *KIND_SHORT_NAMES, *KIND_SHORT_NAMES.values()})


class PodOrWorkload(msgspec.Struct, frozen=True, kw_only=True):
    """A reference to a pod or a workload in one namespace.

    Attributes:
        kind: The workload's kind as the user wrote it, such as `deploy`. It is empty for a pod.
    """

    namespace: str
    name: str
    kind: str = ""

    @property
    def key(self) -> PodKey:
        """The namespace and the name."""
        return PodKey(self.namespace, self.name)


class NameArgument(msgspec.Struct, frozen=True, kw_only=True):
    """A parsed command-line argument, with each pod or workload that it could refer to.

    For example, `job/a` can be the pod `a` in the namespace `job`, or the Job `a`.

    Attributes:
        meanings: The objects that the user may have meant. The first object that exists is used.
        likeliest: The object that the user most likely meant. If none of the objects exists, the
            error message names this object.
    """

    meanings: tuple[PodOrWorkload, ...]
    likeliest: PodOrWorkload

    @classmethod
    def from_reference(cls, reference: PodOrWorkload) -> NameArgument:
        """Create an unambiguous argument, which refers to exactly one pod or workload."""
        return cls(meanings=(reference,), likeliest=reference)

    @property
    def pods(self) -> tuple[PodKey, ...]:
        """The pods that the argument could refer to, leaving out the workloads."""
        return tuple(each.key for each in self.meanings if not each.kind)

    def without_workloads(self) -> NameArgument:
        """Return the argument with only the meanings that are pods, of which there must be one."""
        pods = tuple(each for each in self.meanings if not each.kind)
        likeliest = self.likeliest if self.likeliest in pods else pods[0]
        return NameArgument(meanings=pods, likeliest=likeliest)


def parse_name_argument(
    words: Sequence[str], namespace: str = "", *, default_namespace: str = "default"
) -> NameArgument:
    """Parse the name of a pod or a workload.

    Args:
        words: One word (`NAME`, `KIND/NAME` or `NAMESPACE/NAME`) or two words (`KIND NAME`).
        namespace: The value of `--namespace`, or an empty string if the option is missing.
        default_namespace: The namespace of the current kubeconfig context.

    Raises:
        BadName: The words have another form.
    """
    parts = words[0].split("/") if len(words) == 1 else list(words)
    if len(parts) not in {1, 2} or not all(parts) or any("/" in part for part in parts):
        raise BadName(
            f"{' '.join(words)!r} is not a pod name: use NAME -n NAMESPACE, KIND/NAME or "
            "NAMESPACE/NAME, such as default/step-3"
        )
    prefix, name = parts if len(parts) == 2 else ("pod", parts[0])
    kind = "" if prefix.lower() in _POD_KINDS else prefix
    by_kind = PodOrWorkload(namespace=namespace or default_namespace, name=name, kind=kind)
    may_start_with_namespace = "/" in words[0] and namespace in {"", prefix}
    by_namespace = PodOrWorkload(namespace=prefix, name=name)
    if not may_start_with_namespace or by_namespace == by_kind:
        return NameArgument.from_reference(by_kind)
    # `job/a` can be `NAMESPACE/NAME` or `KIND/NAME`. List the namespace interpretation first in
    # `meanings`, so that users can also refer to the pods of a namespace called `job` or `pod`.
    likeliest = by_kind if is_common_kind(prefix) else by_namespace
    return NameArgument(meanings=(by_namespace, by_kind), likeliest=likeliest)


def parse_pod_argument(
    words: Sequence[str], namespace: str = "", *, default_namespace: str = "default"
) -> NameArgument:
    """Parse a name like `parse_name_argument`, for a command that does not accept workloads.

    Raises:
        BadName: The words are invalid, or can only mean a workload.
    """
    argument = parse_name_argument(words, namespace, default_namespace=default_namespace)
    if not argument.pods:
        raise BadName(
            f"{' '.join(words)!r} is not a pod in namespace {argument.likeliest.namespace}: use "
            "NAME -n NAMESPACE or NAMESPACE/NAME. `mcs get pods` lists the pods."
        )
    return argument.without_workloads()


def is_common_kind(word: str) -> bool:
    """Return whether the prefix X of `X/NAME` is more likely a kind than a namespace.

    This is true for well-known kinds such as `job`. It is also true for a prefix with a dot or an
    uppercase letter, which the name of a namespace cannot contain.
    """
    cannot_be_namespace = "." in word or word != word.lower()
    known = _POD_KINDS | _COMMON_KINDS
    return cannot_be_namespace or word in known or word.removesuffix("s") in known
