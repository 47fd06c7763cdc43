"""JSON Merge Patch (RFC 7396), JSON Patch (RFC 6902) and strategic merge patch.

A strategic merge needs the merge key of each list, which the Kubernetes types define. The table in
this module has the keys for the kinds that mcs uses. Other lists are replaced as a whole, as in a
real API server.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

import msgspec

from mcs.errors import Invalid
from mcs.ports import Patch
from mcs.testing.api_server import Json

# This value in `_MERGE_KEYS` marks a list of primitive values, such as strings. A strategic merge
# patch merges such a list as a set.
_PRIMITIVE: Final = ""
_MERGE_KEYS: Final[Mapping[str, str]] = {
    "metadata.finalizers": _PRIMITIVE,
    "metadata.ownerReferences": "uid",
    "spec.containers": "name",
    "spec.containers.env": "name",
    "spec.containers.volumeMounts": "mountPath",
    "spec.ephemeralContainers": "name",
    "spec.initContainers": "name",
    "spec.initContainers.env": "name",
    "spec.initContainers.volumeMounts": "mountPath",
    "spec.schedulingGates": "name",
    "spec.volumes": "name",
    "status.addresses": "type",
    "status.conditions": "type",
    "status.hostIPs": "ip",
    "status.podIPs": "ip",
    "webhooks": "name",
}
_SET_ORDER: Final = "$setElementOrder/"
_DELETE_PRIMITIVES: Final = "$deleteFromPrimitiveList/"


def patched(document: Json, patch: Any, type: Patch) -> Json:
    """Return a copy of `document` with the patch applied.

    Raises:
        Invalid: The patch is malformed or cannot be applied to the document.
    """
    copy: Json = _copy(document)
    change = _copy(patch)
    if type is Patch.JSON:
        if not isinstance(change, list):
            raise Invalid(
                "a JSON patch must be a list of operations", code=400, reason="BadRequest"
            )
        return apply_json_patch_in_place(copy, change)
    if not isinstance(change, dict):
        raise Invalid("a merge patch must be a JSON object", code=400, reason="BadRequest")
    if type is Patch.MERGE:
        merged: Json = _merge(copy, change)
        return merged
    return _merge_strategic(copy, change, "")


def apply_json_patch_in_place(document: Json, operations: Sequence[Mapping[str, Any]]) -> Json:
    """Apply JSON Patch (RFC 6902) operations to `document` in place, and return the result.

    Raises:
        Invalid: An operation cannot be applied, or a `test` operation failed.
    """
    root: Json = {"": document}
    for operation in operations:
        try:
            _apply_operation(root, operation)
        except (KeyError, IndexError, ValueError, TypeError) as error:
            raise Invalid(
                "the server rejected our request due to an error in our request",
                code=422,
                reason="Invalid",
            ) from error
    return root[""]  # type: ignore[no-any-return] # a patch may put anything at the root


def _apply_operation(root: Json, operation: Mapping[str, Any]) -> None:
    path = operation["path"]
    match operation["op"]:
        case "add":
            _add(root, path, operation["value"])
        case "remove":
            _pop(root, path)
        case "replace":
            _pop(root, path)
            _add(root, path, operation["value"])
        case "move":
            _add(root, path, _pop(root, operation["from"]))
        case "copy":
            _add(root, path, _copy(_get(root, operation["from"])))
        case "test":
            if _get(root, path) != operation["value"]:
                raise ValueError(path)
        case other:
            raise ValueError(other)


def _resolve_parent(root: Json, path: str) -> tuple[Any, str]:
    *parts, last = [part.replace("~1", "/").replace("~0", "~") for part in path.split("/")]
    container: Any = root
    for part in parts:
        container = container[int(part)] if isinstance(container, list) else container[part]
    if not isinstance(container, dict | list):
        raise TypeError(path)
    return container, last


def _add(root: Json, path: str, value: Any) -> None:
    container, last = _resolve_parent(root, path)
    if isinstance(container, dict):
        container[last] = value
    elif last == "-":
        container.append(value)
    elif not 0 <= int(last) <= len(container):
        raise IndexError(path)
    else:
        container.insert(int(last), value)


def _pop(root: Json, path: str) -> Any:
    container, last = _resolve_parent(root, path)
    return container.pop(last if isinstance(container, dict) else int(last))


def _get(root: Json, path: str) -> Any:
    container, last = _resolve_parent(root, path)
    return container[last if isinstance(container, dict) else int(last)]


def _merge(document: Any, patch: Any) -> Any:
    if not isinstance(patch, dict):
        return patch
    result: Json = document if isinstance(document, dict) else {}
    for key, value in patch.items():
        if value is None:
            result.pop(key, None)
        else:
            result[key] = _merge(result.get(key), value)
    return result


def _merge_strategic(document: Any, patch: Json, path: str) -> Json:
    if patch.get("$patch") == "replace":
        return {key: value for key, value in patch.items() if key != "$patch"}
    result: Json = document if isinstance(document, dict) else {}
    for key, value in patch.items():
        if key.startswith(_DELETE_PRIMITIVES):
            name = key.removeprefix(_DELETE_PRIMITIVES)
            result[name] = [item for item in result.get(name) or [] if item not in value]
        elif key.startswith(_SET_ORDER) or key == "$patch":
            # Ignore patch directives such as `$setElementOrder`, because nothing in mcs depends on
            # the order of list elements.
            continue
        elif value is None:
            result.pop(key, None)
        elif isinstance(value, dict):
            result[key] = _merge_strategic(result.get(key), value, _join(path, key))
        elif isinstance(value, list) and _join(path, key) in _MERGE_KEYS:
            result[key] = _merge_lists(result.get(key) or [], value, _join(path, key))
            if not result[key]:
                # A real API server drops empty lists because of `omitempty`.
                del result[key]
        else:
            result[key] = value
    return result


def _merge_lists(old: list[Any], change: list[Any], path: str) -> list[Any]:
    merge_key = _MERGE_KEYS[path]
    if merge_key == _PRIMITIVE:
        return change + [item for item in old if item not in change]
    if any(item.get("$patch") == "replace" for item in change):
        return [item for item in change if "$patch" not in item]
    result = {item[merge_key]: item for item in old}
    for item in change:
        if merge_key not in item:
            raise Invalid(f"map: {item} does not contain declared merge key: {merge_key}", code=400)
        if item.get("$patch") == "delete":
            result.pop(item[merge_key], None)
        else:
            result[item[merge_key]] = _merge_strategic(result.get(item[merge_key]), item, path)
    return list(result.values())


def _join(path: str, key: str) -> str:
    return f"{path}.{key}" if path else key


def _copy(value: Any) -> Any:
    return msgspec.json.decode(msgspec.json.encode(value))


# Earlier releases used this name, which must stay importable.
apply_json = apply_json_patch_in_place
