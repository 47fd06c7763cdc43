"""The comparison of a stored object with the object that mcs wants.

API servers, mutating webhooks and controllers add to the objects of mcs, and many of them restore
an addition that someone removes. An object has therefore drifted only if a value that mcs wants is
missing or different.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, cast

import msgspec

from mcs.kubernetes.json_data import Json

_EXCLUDING_OPERATORS: Final = ("NotIn", "DoesNotExist")
_NAME_LABEL: Final = "kubernetes.io/metadata.name"
_SYSTEM_PREFIXES: Final = ("kube-", "gke-", "gmp-", "aks-", "openshift")


def contains(stored: object, wanted: object) -> bool:
    """Return whether the JSON value or struct `stored` has everything in `wanted`.

    Objects may have additional keys at any depth, and label selectors may have additional
    exclusions. Other lists must have the same length, because an additional RBAC rule, subject or
    endpoint changes the meaning of an object.
    """
    if isinstance(wanted, msgspec.Struct):
        return contains(msgspec.to_builtins(stored), msgspec.to_builtins(wanted))
    if isinstance(wanted, Mapping):
        if not isinstance(stored, Mapping):
            return not wanted and stored is None
        return all(
            _contains_expressions(stored.get(key) or (), value)
            if key == "matchExpressions" and isinstance(value, list)
            else contains(stored.get(key), value)
            for key, value in wanted.items()
        )
    if isinstance(wanted, list | tuple):
        items = stored if isinstance(stored, list | tuple) else ()
        return len(items) == len(wanted) and all(map(contains, items, wanted))
    return stored == wanted


def _contains_expressions(stored: Sequence[Json], wanted: Sequence[Json]) -> bool:
    """Return whether two lists of `matchExpressions` agree.

    `stored` may have extra expressions with which a platform, such as AKS, excludes its objects.
    """
    own = [each for each in stored if each in wanted or not _is_platform_exclusion(each, wanted)]
    return len(own) == len(wanted) and all(any(contains(a, b) for a in own) for b in wanted)


def _is_platform_exclusion(expression: Json, wanted: Sequence[Json]) -> bool:
    """Return whether a selector expression looks like an exclusion that a platform added.

    An example is an expression that excludes the namespace `kube-system` from a webhook.

    An expression does not qualify if it excludes a user's namespace, or if it uses a label key that
    is already in the selector of mcs.
    """
    if expression.get("operator") not in _EXCLUDING_OPERATORS:
        return False
    if expression.get("key") == _NAME_LABEL:
        names = cast(list[str], expression.get("values") or [""])
        return all(name.startswith(_SYSTEM_PREFIXES) for name in names)
    return all(expression.get("key") != each["key"] for each in wanted)


def build_drift_patch(wanted: Mapping[str, object], stored: Mapping[str, object]) -> Json | None:
    """Return a merge patch that resets `stored` to the values in `wanted`, ignoring metadata.

    The result is None if `stored` already has those values.
    """
    patch = {
        key: value
        for key, value in wanted.items()
        if key not in {"apiVersion", "kind", "metadata"} and not contains(stored.get(key), value)
    }
    return patch or None
