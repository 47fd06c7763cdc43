"""Expansion of `matchLabelKeys` in pod affinity and topology spread constraints."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, cast

from mcs.kubernetes.json_data import Json, get_dict, get_list

_REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"
_PREFERRED: Final = "preferredDuringSchedulingIgnoredDuringExecution"
_KEYS: Final = (("matchLabelKeys", "In"), ("mismatchLabelKeys", "NotIn"))


def expand_match_label_keys(spec: Json, labels: Mapping[str, str]) -> None:
    """Replace `matchLabelKeys` and `mismatchLabelKeys` in place with selector expressions.

    The source's API server may already have added these expressions to the selector. The target's
    API server would refuse a pod that has both the keys and the expressions.
    """
    for rule in _list_selector_rules(spec):
        selector = rule.get("labelSelector")
        if not isinstance(selector, dict):
            continue
        expressions = list(get_list(selector, "matchExpressions"))
        existing = {
            (item.get("key"), item.get("operator"), *cast(Sequence[str], item.get("values") or ()))
            for item in expressions
        }
        for field, operator in _KEYS:
            expressions += [
                {"key": key, "operator": operator, "values": [labels[key]]}
                for key in cast(Sequence[str], rule.pop(field, None) or ())
                if key in labels and (key, operator, labels[key]) not in existing
            ]
        if expressions:
            selector["matchExpressions"] = expressions


def _list_selector_rules(spec: Json) -> list[Json]:
    """Return all topology spread constraints and pod affinity terms of a pod spec."""
    result = list(get_list(spec, "topologySpreadConstraints"))
    for kind in ("podAffinity", "podAntiAffinity"):
        rules = get_dict(get_dict(spec, "affinity"), kind)
        result += get_list(rules, _REQUIRED)
        result += [get_dict(item, "podAffinityTerm") for item in get_list(rules, _PREFERRED)]
    return result
