"""Parses the pod or workload that a user names on the command line.

The forms are those of kubectl (`NAME`, `KIND/NAME` and `KIND NAME`), and `NAMESPACE/NAME`. Only the
event log can tell whether the first word of `job/train` is a kind or a namespace, so the parser
returns every possible meaning.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from mcs.errors import BadName
from mcs.names import PodKey

_POD_KINDS: Final = frozenset({"po", "pod", "pods"})
# These kinds only decide which meaning an error message reports. Every other kind works too.
_COMMON_KINDS: Final = frozenset(
    {"cj", "cronjob", "daemonset", "deploy", "deployment", "ds", "job", "jobset", "rc"}
    | {"replicaset", "replicationcontroller", "rs", "statefulset", "sts", "wf", "workflow"}
)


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
    """The possible meanings of a name on the command line.

    Attributes:
        meanings: The objects that the user may have meant. The first object that exists is used.
        likeliest: The meaning to report if none of the objects exists.
    """

    meanings: tuple[PodOrWorkload, ...]
    likeliest: PodOrWorkload

    @classmethod
    def from_reference(cls, reference: PodOrWorkload) -> NameArgument:
        """Create an argument that has only one meaning."""
        return cls(meanings=(reference,), likeliest=reference)

    @property
    def pods(self) -> tuple[PodKey, ...]:
        """The meanings that are pods."""
        return tuple(each.key for each in self.meanings if not each.kind)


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
    # `NAMESPACE/NAME` comes first, so that it also works for a namespace called `pod` or `job`.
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
    pods = tuple(each for each in argument.meanings if not each.kind)
    if not pods:
        raise BadName(
            f"{' '.join(words)!r} is not a pod in namespace {argument.likeliest.namespace}: use "
            "NAME -n NAMESPACE or NAMESPACE/NAME. `mcs get pods` lists the pods."
        )
    likeliest = argument.likeliest if argument.likeliest in pods else pods[0]
    return NameArgument(meanings=pods, likeliest=likeliest)


def is_common_kind(word: str) -> bool:
    """Return whether a word names a well-known kind, or cannot be the name of a namespace."""
    cannot_be_namespace = "." in word or word != word.lower()
    known = _POD_KINDS | _COMMON_KINDS
    return cannot_be_namespace or word in known or word.removesuffix("s") in known
