"""Strategic merge patches, with which controllers combine a template and its overrides.

Mappings are merged key by key, and a null value deletes a key. A list is replaced, unless its type
declares a merge key. The reference is `patchMergeKey` in k8s.io/api/core/v1/types.go.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from mcs.errors import CannotTell
from mcs.kubernetes.json_data import Json

POD_MERGE_KEYS: Final[Mapping[str, str]] = {
    "containers": "name",
    "env": "name",
    "hostAliases": "ip",
    "imagePullSecrets": "name",
    "initContainers": "name",
    "ports": "containerPort",
    "resourceClaims": "name",
    "schedulingGates": "name",
    "topologySpreadConstraints": "topologyKey",
    "volumeDevices": "devicePath",
    "volumeMounts": "mountPath",
    "volumes": "name",
}
"""For each list in a pod spec that is merged, the field that identifies an item."""


def apply_strategic_merge(
    original: Json, patch: Json, merge_keys: Mapping[str, str] = POD_MERGE_KEYS
) -> Json:
    """Return a patched copy of a mapping, which shares its unchanged parts with the original.

    Raises:
        CannotTell: The patch has a directive, such as `$patch`.
    """
    result = dict(original)
    for key, value in patch.items():
        current = result.get(key)
        if key.startswith("$"):
            raise CannotTell(f"a patch uses the directive {key[:60]}, which mcs does not support")
        if value is None:
            result.pop(key, None)
        elif isinstance(value, dict):
            current = current if isinstance(current, dict) else {}
            result[key] = apply_strategic_merge(current, value, merge_keys)
        elif key in merge_keys and isinstance(value, list):
            current = current if isinstance(current, list) else []
            result[key] = _merge_lists(current, value, merge_keys[key], merge_keys)
        else:
            result[key] = value
    return result


def _merge_lists(
    original: list[object], patch: list[object], key: str, merge_keys: Mapping[str, str]
) -> list[object]:
    result = list(original)
    positions = {str(item.get(key)): n for n, item in enumerate(result) if isinstance(item, dict)}
    for item in patch:
        if not isinstance(item, dict):
            # Keep the invalid item, so that the validation of the merged result reports it.
            result.append(item)
        elif (n := positions.get(str(item.get(key)))) is None:
            result.append(apply_strategic_merge({}, item, merge_keys))
        elif isinstance(current := result[n], dict):
            result[n] = apply_strategic_merge(current, item, merge_keys)
    return result
