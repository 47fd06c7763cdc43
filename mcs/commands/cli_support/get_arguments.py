"""Parses and completes the arguments of `mcs get`, which have the same forms as in kubectl."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from difflib import get_close_matches
from enum import StrEnum
from typing import TYPE_CHECKING, Final

import click

from mcs.commands.cli_support import name_completion
from mcs.commands.cli_support.namespaces import resolve_namespace

if TYPE_CHECKING:
    from mcs.projections.state import State

NAMESPACED_KINDS: Final = ("pod", "claim")
"""The types that have a namespace, and that a user with only a kubeconfig can list."""

_KINDS: Final = {
    **dict.fromkeys(("pods", "pod", "po"), "pod"),
    **dict.fromkeys(("claims", "claim", "pvc", "pvcs"), "claim"),
    **dict.fromkeys(("persistentvolumeclaims", "persistentvolumeclaim"), "claim"),
    **dict.fromkeys(("nodes", "node", "no"), "node"),
    **dict.fromkeys(("clusters", "cluster"), "cluster"),
}
_USAGE: Final = "use `mcs get pods`, `mcs get claims`, `mcs get nodes` or `mcs get clusters`"


def parse_get_arguments(words: Sequence[str]) -> tuple[str, tuple[str, ...]]:
    """Parse `TYPE [NAME...]` or `TYPE/NAME...`.

    Returns:
        The type, which is `pod`, `claim`, `node` or `cluster`, and the names.

    Raises:
        click.UsageError: The type is missing or unknown, or there are several types.
    """
    if not words:
        raise click.UsageError(f"the type of the objects to list is missing: {_USAGE}")
    type_word, slash, _ = words[0].partition("/")
    kind = _KINDS.get(type_word.lower())
    if kind is None:
        raise click.UsageError(_describe_unknown_type(words))
    names = []
    for word in words if slash else words[1:]:
        prefix, _, name = word.partition("/")
        has_type = bool(name) and _KINDS.get(prefix.lower()) == kind
        if slash and not has_type:
            raise click.UsageError(
                f"{word!r} does not have the form {kind}/NAME: list one type at a time, as in "
                f"`mcs get {kind}s NAME...`"
            )
        # Remove the `TYPE/` prefix from the name, except in `mcs get pods pod/NAME`. In that form,
        # `pod/NAME` can mean either TYPE/NAME or NAMESPACE/NAME with a namespace called `pod`, so
        # keep the whole word for the pod lookup to interpret.
        names.append(name if has_type and (slash or kind != "pod") else word)
    if not all(names):
        raise click.UsageError("a name is empty: leave it out to list all objects")
    return kind, tuple(dict.fromkeys(names))


def get_status_type(kind: str) -> type[StrEnum]:
    """Return the enum of the statuses for a type that `parse_get_arguments` returns."""
    from mcs.query.listings.claims import ClaimStatus
    from mcs.query.listings.clusters import ClusterStatus
    from mcs.query.listings.nodes import NodeStatus
    from mcs.query.listings.pods import PodStatus

    types = {"pod": PodStatus, "claim": ClaimStatus, "node": NodeStatus, "cluster": ClusterStatus}
    return types[kind]


def complete_argument(context: click.Context, parameter: click.Parameter, typed: str) -> list[str]:
    """Return shell completions for `mcs get`: first the object type, and then object names."""
    words = context.params.get("words") or ()
    type_word, slash, _ = typed.partition("/")
    if not words and not slash:
        return [each for each in ("pods", "claims", "nodes", "clusters") if each.startswith(typed)]
    kind = _KINDS.get((words[0] if words else typed).partition("/")[0].lower(), "")
    prefix = f"{type_word}/" if slash and type_word in _KINDS else ""

    def list_names(state: State) -> Iterable[str]:
        if kind in NAMESPACED_KINDS:
            names = _list_names(state, kind, context, with_namespace=bool(slash) and not prefix)
        else:
            names = {"node": _list_node_names(state), "cluster": state.membership.members}[kind]
        return (prefix + name for name in names)

    complete = name_completion.create_name_completer(list_names)
    return complete(context, parameter, typed) if kind else []


def complete_status(context: click.Context, _parameter: click.Parameter, typed: str) -> list[str]:
    """Return shell completions for the value of `--state`."""
    from mcs.query.get.request import CONTAINER_STATUSES

    kind = _find_typed_kind(context)
    statuses = (*get_status_type(kind), *(CONTAINER_STATUSES if kind == "pod" else ()))
    return [str(each) for each in statuses if each.lower().startswith(typed.lower())]


def complete_sort_key(context: click.Context, _parameter: click.Parameter, typed: str) -> list[str]:
    """Return shell completions for the value of `--sort-by`."""
    from mcs.query.get.sorting import list_sort_keys

    return [each for each in list_sort_keys(_find_typed_kind(context)) if each.startswith(typed)]


def _list_node_names(state: State) -> Iterable[str]:
    return (name for nodes in state.inventory.nodes.values() for name in nodes)


def _list_resource_names(state: State) -> Iterable[str]:
    clusters = state.inventory.nodes.values()
    return (name for nodes in clusters for node in nodes.values() for name in node.allocatable)


def _list_workloads(state: State) -> Iterable[str]:
    from mcs.query.listings.workloads import get_workload

    return (get_workload(state, proxy).lower() for proxy in state.backlog.proxies.values())


def _list_names(
    state: State, kind: str, context: click.Context, *, with_namespace: bool
) -> Iterable[str]:
    """Return the names of the pods or the claims."""
    from mcs.query.listings.claims import list_claims

    pods = [proxy for proxy in state.backlog.proxies.values() if not proxy.gone]
    items = pods if kind == "pod" else list_claims(state)
    if with_namespace:
        return (f"{each.namespace}/{each.name}" for each in items)
    namespace = resolve_namespace(
        context.params.get("namespace") or "",
        all_namespaces=bool(context.params.get("all_namespaces")),
    )
    return (each.name for each in items if namespace in {"", each.namespace})


def _find_typed_kind(context: click.Context) -> str:
    """Return the object type that the user has typed so far, or `pod` if there is none yet."""
    # Also search `context.args`. While the user is completing the value of an option, click leaves
    # the positional arguments there instead of parsing them.
    words = (*(context.params.get("words") or ()), *context.args)
    return next((_KINDS[word] for word in words if word in _KINDS), "pod")


def _describe_unknown_type(words: Sequence[str]) -> str:
    from mcs.query.pods.references import is_common_kind

    type_word, _, name = words[0].partition("/")
    problem = f"cannot list objects of the type {type_word!r}"
    if "," in type_word:
        return f"{problem}: list one type at a time"
    if type_word.lower().removesuffix("s") in {"pv", "volume", "persistentvolume"}:
        return f"{problem}: to see which clusters store the volumes, use `mcs get claims`"
    if is_common_kind(type_word.lower()):
        workload = f"{type_word}/{name or next(iter(words[1:]), 'NAME')}"
        return f"{problem}: to list the pods of a workload, use `mcs get pods --for {workload}`"
    if similar := get_close_matches(type_word.lower(), _KINDS, n=1):
        return f"{problem}: did you mean `mcs get {_KINDS[similar[0]]}s`?"
    return f"{problem}: use `mcs get pods {words[0]}`" if name else f"{problem}: {_USAGE}"


complete_node: Final = name_completion.create_name_completer(_list_node_names)
complete_resource: Final = name_completion.create_name_completer(_list_resource_names)
complete_workload: Final = name_completion.create_name_completer(_list_workloads)
