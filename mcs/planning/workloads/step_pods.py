"""Functions that the rules for workflow engines share to build the pod of a step.

A step's pod often contains variables whose values exist only at run time, such as the output of an
earlier step. Such a variable matters only in a field that affects scheduling.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Final

from mcs.errors import CannotTell
from mcs.kubernetes.json_data import Json, get_dict
from mcs.planning.workloads.expansion_budget import ExpansionBudget
from mcs.planning.workloads.manifest_objects import Fields, ManifestObject
from mcs.planning.workloads.podless import is_known_without_pods
from mcs.planning.workloads.rules import RuleContext
from mcs.planning.workloads.templates import PodTemplate

_COMMAND_FIELDS: Final = frozenset(
    {"args", "command", "image", "lifecycle", "livenessProbe", "readinessProbe", "script", "source"}
    | {"startupProbe", "workingDir"}
)
_SCHEDULING_FIELDS: Final = (
    "affinity",
    "nodeName",
    "nodeSelector",
    "priorityClassName",
    "resourceClaims",
    "resources",
    "runtimeClassName",
    "schedulerName",
    "serviceAccountName",
    "tolerations",
    "topologySpreadConstraints",
)
# The prefix of the annotations of mcs is configurable, so only their names are compared.
_SCHEDULING_ANNOTATIONS: Final = frozenset(
    {"clustername", "elect", "group", "group-placement", "group-size", "identity", "prefer"}
)


def remove_commands(container: Fields) -> Json:
    """Return a container without its image, commands, probes and literal environment variables.

    These fields do not affect scheduling. Without them, the pods of a loop are usually identical,
    so they can be reported together.
    """
    result = {key: value for key, value in container.data.items() if key not in _COMMAND_FIELDS}
    if container.has("env"):
        result["env"] = [
            each.data for each in container.list_objects("env") if each.has("valueFrom")
        ]
    return result


def replace_variables(
    value: object,
    pattern: re.Pattern[str],
    find_value: Callable[[str], str | None],
    budget: ExpansionBudget,
) -> str:
    """Return a value as JSON, with the known variables in its strings replaced.

    Args:
        value: Any JSON value.
        pattern: Matches a variable in the JSON text. Its first group is the variable's name.
        find_value: Returns the value of a variable, or None to leave the variable in place.
        budget: Limits the size of the result.
    """

    def replace(match: re.Match[str]) -> str:
        if (replacement := find_value(match[1])) is None:
            return match[0]
        budget.count_characters(len(replacement))
        return json.dumps(replacement)[1:-1]

    text = json.dumps(value)
    budget.count_characters(len(text))
    return pattern.sub(replace, text)


def require_known_value(field: str, value: object, variable: re.Pattern[str]) -> None:
    """Raise `CannotTell` if a field still contains a match of the pattern `variable`."""
    if isinstance(value, str) and (match := variable.search(value)):
        raise CannotTell(
            f"`{field}` depends on {match[0]}, which mcs cannot evaluate before the run"
        )
    if isinstance(value, dict | list):
        for item in (*value, *value.values()) if isinstance(value, dict) else value:
            require_known_value(field, item, variable)


def require_known_pod(pod: PodTemplate, variable: re.Pattern[str]) -> None:
    """Raise `CannotTell` if a field that affects scheduling still contains a variable."""
    for field, value in _list_scheduling_values(pod):
        require_known_value(field, value, variable)


def _list_scheduling_values(pod: PodTemplate) -> Iterator[tuple[str, object]]:
    spec = Fields(pod.spec, pod.name, "spec")
    for field in _SCHEDULING_FIELDS:
        yield field, spec.data.get(field)
    for container in (*spec.list_objects("containers"), *spec.list_objects("initContainers")):
        yield "resources", container.data.get("resources")
    for volume in spec.list_objects("volumes"):
        yield "volumes", [volume.data.get(key) for key in ("persistentVolumeClaim", "ephemeral")]
    for key, value in get_dict(pod.metadata, "annotations").items():
        if key.rpartition("/")[2] in _SCHEDULING_ANNOTATIONS:
            yield "annotations", value


def format_value(value: object) -> str:
    """Return the text that replaces a variable whose value is any JSON value."""
    if isinstance(value, str):
        return value
    return json.dumps(value, separators=(",", ":"), sort_keys=True, ensure_ascii=False)


def merge_metadata(*layers: Fields, labels: Mapping[str, str] = {}) -> Json:
    """Return the labels and annotations of several objects. Later objects take precedence."""
    metadata = {
        key: {name: text for layer in layers for name, text in layer.get_texts(key).items()}
        for key in ("labels", "annotations")
    }
    # This annotation holds a copy of the whole object, and no controller passes it on.
    metadata["annotations"].pop("kubectl.kubernetes.io/last-applied-configuration", None)
    return {"labels": metadata["labels"] | dict(labels), "annotations": metadata["annotations"]}


def report_definition(
    item: ManifestObject, runs: Sequence[str], definitions: Collection[str], context: RuleContext
) -> None:
    """Report an object such as a WorkflowTemplate, whose pods exist only once a run refers to it.

    Args:
        item: The definition.
        runs: The kinds in the same API group that can refer to it. The message names the first.
        definitions: All kinds in that API group that are not runs.
        context: Receives a note if the manifest has no run.

    Raises:
        CannotTell: The manifest has no other workload, so the user is asking about this object.
    """
    kinds = context.objects.list_kinds()
    if any((item.group, run) in kinds for run in runs):
        return
    passive = {(item.group, kind) for kind in definitions}
    if all(kind in passive or is_known_without_pods(kind) for kind in kinds):
        raise CannotTell(
            f"it creates pods only when a {runs[0]} refers to it: pass a {runs[0]} too"
        )
    context.notes.append(f"it creates no pods until a {runs[0]} refers to it")
