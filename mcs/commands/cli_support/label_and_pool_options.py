"""Parses `--label` and `--pool` for `mcs install` and `mcs manifests agent`.

The values have the same format as for `mcs agent`. In addition, the prefix `CLUSTER:` limits a
value to one cluster, and `KEY-` removes a label or a pool, as in `kubectl label`.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

from mcs.commands.cli_support.option_types import LABEL
from mcs.errors import BadSettings

if TYPE_CHECKING:
    from mcs.deployment.settings_variables import LabelOrPoolEdit


def pop_label_and_pool_edits(options: dict[str, Any]) -> list[LabelOrPoolEdit]:
    """Remove the parameters `labels` and `pools` from `options`, and parse their values.

    Raises:
        BadSettings: A value is invalid, or two values contradict each other.
    """
    from mcs.deployment.settings_variables import ENTRY_NOUNS

    edits = [*map(_parse_label, options.pop("labels")), *map(_parse_pool, options.pop("pools"))]
    values: dict[tuple[str, str, str], str | None] = {}
    for variable, cluster, key, value in edits:
        if values.setdefault((variable, cluster, key), value) != value:
            raise BadSettings(
                f"the {ENTRY_NOUNS[variable]} {key} is given twice with different values: remove "
                "one of them, or put CLUSTER: before a value that is meant for one cluster"
            )
    return edits


def _parse_label(text: str) -> LabelOrPoolEdit:
    from mcs.deployment.settings_variables import LABEL_VARIABLE, LabelOrPoolEdit
    from mcs.kubernetes.cluster_labels import CLUSTER_NAME_LABEL

    cluster, entry = _split_cluster(text)
    if key := _find_removed_key(entry):
        return LabelOrPoolEdit(LABEL_VARIABLE, cluster, key, None)
    if not LABEL.matches(entry):
        raise BadSettings(
            f"--label {text!r} is not {LABEL.expected}. Keys and values follow the rules of "
            "Kubernetes labels, and each label needs its own --label"
        )
    key, _, value = entry.partition("=")
    if key == CLUSTER_NAME_LABEL:
        raise BadSettings(
            f"--label cannot set {key}, because mcs sets this label to the name of the cluster: "
            "choose another key"
        )
    return LabelOrPoolEdit(LABEL_VARIABLE, cluster, key, value)


def _parse_pool(text: str) -> LabelOrPoolEdit:
    from mcs.deployment.settings_variables import POOL_VARIABLE, LabelOrPoolEdit
    from mcs.kubernetes.nodes.node_pools import parse_node_pool_option

    cluster, entry = _split_cluster(text)
    if name := _find_removed_key(entry):
        return LabelOrPoolEdit(POOL_VARIABLE, cluster, name, None)
    # The variable MCS_POOL separates pools with whitespace, so the description of one pool must not
    # contain whitespace. Remove the spaces around commas, and reject any other space.
    entry = ",".join(part.strip() for part in entry.split(","))
    if re.search(r"\s", entry):
        raise BadSettings(
            f"--pool {text!r} contains a space: separate the parts of a pool with commas, and "
            "give each pool its own --pool"
        )
    name = parse_node_pool_option(entry).name
    return LabelOrPoolEdit(POOL_VARIABLE, cluster, name, entry.partition("=")[2])


def _split_cluster(text: str) -> tuple[str, str]:
    """Split `[CLUSTER:]KEY=VALUE` into the cluster, which may be empty, and the rest.

    The separator is the last colon before the first equals sign. Other colons can be part of a
    kubeconfig context name, such as an EKS ARN, or part of a taint in the value.
    """
    head, equals, value = text.partition("=")
    cluster, colon, key = head.rpartition(":")
    # Reject an empty cluster name. Otherwise, `--label "$CLUSTER:price=3"` would change all
    # clusters if the shell variable is unset by mistake.
    if colon and not cluster:
        raise BadSettings(
            f"{text!r} has no cluster before the colon: start the value with the name of a "
            "cluster, or remove the colon to apply the value to all clusters of the command"
        )
    return cluster, key + equals + value


def _find_removed_key(entry: str) -> str:
    """Return the key of an entry that has the form `KEY-`, or "" for any other entry."""
    match = re.fullmatch(r"([^=\s]+)-", entry)
    return match[1] if match else ""
