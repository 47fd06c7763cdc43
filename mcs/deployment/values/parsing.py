"""Parses values files and `--set` options in the same way as Helm."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any, Final

import yaml

from mcs.deployment.values.trees import format_value, merge_values
from mcs.deployment.values.validation import validate_values
from mcs.errors import BadManifest, BadSettings
from mcs.kubernetes.yaml_loading import ManifestYamlLoader, load_yaml_documents

_ASSIGNMENT: Final = re.compile(
    r"((?:\\.|[^\\=,])+)=(?:\{((?:\\.|[^\\}])*)\}|(?!\{)((?:\\.|[^\\,])*))(?:,|\Z)"
)
_STEP: Final = re.compile(r"(?:^|\.)((?:\\.|[^\\.\[])+)|\[([0-9]{1,3})\]")
_CONSTANTS: Final = {"true": True, "false": False, "null": None}


class _ValuesLoader(ManifestYamlLoader):
    """A YAML loader that produces the same JSON data as Helm."""

    def construct_object(self, node: yaml.Node, deep: bool = False) -> Any:
        """Construct a value. Dates stay strings, and 3.0 becomes 3."""
        if node.tag.endswith(":timestamp"):
            return node.value
        value = super().construct_object(node, deep)
        return int(value) if isinstance(value, float) and value.is_integer() else value

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[str, Any]:
        """Construct a map. Reject a repeated key, which would silently discard values."""
        seen = set()
        for key, _ in node.value:
            if str(key.value) in seen:
                raise BadManifest(
                    f"line {key.start_mark.line + 1}: the key {key.value} is repeated. Merge the "
                    "two entries"
                )
            seen.add(str(key.value))
        entries = super().construct_mapping(node, deep)
        return {format_value(key): value for key, value in entries.items()}


def parse_values_file(data: bytes, name: str) -> dict[str, Any]:
    """Parse and validate a YAML or JSON file in UTF-8 or UTF-16.

    Raises:
        BadSettings: The file or one of its values is invalid.
    """
    try:
        loaded = load_yaml_documents(data, loader=_ValuesLoader)
    except (yaml.YAMLError, BadManifest) as error:
        problem = " ".join(str(error).replace('"<file>", ', "").split())
        raise BadSettings(f"{name} is not valid YAML: {problem}") from None
    documents = [each for each in loaded if each is not None]
    if not all(isinstance(each, dict) for each in documents):
        raise BadSettings(f"{name} must contain a map of values, such as `alerts: true`")
    return validate_values(merge_values(*documents), name, allows_null_groups=True)


def parse_assignments(options: Iterable[str]) -> dict[str, Any]:
    """Parse and validate the arguments of `--set`, such as `a.b=1,c={x,y},d[0].e=z`.

    Raises:
        BadSettings: An argument or one of its values is invalid.
    """
    values: dict[str, Any] = {}
    for text in options:
        position = 0
        while position < len(text):
            match = _ASSIGNMENT.match(text, position)
            if match is None or _STEP.sub("", match[1]):
                raise BadSettings(
                    f"--set: {text[position:]!r} is not KEY=VALUE. Write a list as 'KEY={{a,b}}' "
                    r"in quotes, and a comma in a value as '\,'"
                )
            key, items, scalar = match.groups()
            listed = [_parse_scalar(each) for each in re.findall(r"(?:\\.|[^\\,])+", items or "")]
            steps = [_unescape(name) or int(index) for name, index in _STEP.findall(key)]
            values = _assign(values, steps, listed if scalar is None else _parse_scalar(scalar))
            position = match.end()
    return validate_values(values, "--set", allows_null_groups=False)


def _assign(parent: Any, steps: list[str | int], value: Any) -> Any:
    if not steps:
        return value
    step, *rest = steps
    if isinstance(step, str):
        entries = parent if isinstance(parent, dict) else {}
        return entries | {step: _assign(entries.get(step), rest, value)}
    items = parent if isinstance(parent, list) else []
    items += [None] * (step + 1 - len(items))
    items[step] = _assign(items[step], rest, value)
    return items


def _parse_scalar(text: str) -> Any:
    if re.fullmatch("0|-?[1-9][0-9]{0,17}", text):
        return int(text)
    return _CONSTANTS.get(text.lower(), _unescape(text))


def _unescape(text: str) -> str:
    return re.sub(r"\\(.)", r"\1", text)
