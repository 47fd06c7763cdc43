"""Conversion of Kubernetes objects into a Helm template with `if` blocks.

The caller generates the objects once with all settings enabled, and once for each setting with only
that setting disabled. A field or list item that disappears when a setting is disabled is wrapped in
`{{- if }}` and `{{- end }}`.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from itertools import count, groupby
from typing import Any, NamedTuple

import yaml

Variants = Mapping[str, Any]
"""The objects as generated with one setting disabled, by the Helm condition of that setting."""

_LINE = re.compile(r"^( *)(?:- )?'(#\d+)'(?:: null)?$", re.MULTILINE)
_VALUE = re.compile(r"(?<=: )'(#\d+)'$", re.MULTILINE)
_SETTING = re.compile(r"\{\{(\.\S*?)\}\}")
_STRING = re.compile(rf"^( *(?:- )*(?:[\w./-]+: )?)'{_SETTING.pattern}'$", re.MULTILINE)


class TemplateDocument(NamedTuple):
    """One YAML document of a Helm template.

    Attributes:
        object: The Kubernetes object.
        condition: The Helm condition under which the object is rendered, or empty for always.
        text: The template text of the object, without that condition.
    """

    object: Any
    condition: str
    text: str


class _Item(NamedTuple):
    """A dictionary field or list item, with the condition under which it exists."""

    condition: str
    key: str
    value: Any
    variants: Variants


class TemplateBuilder:
    """A builder that renders Kubernetes objects as Helm template text.

    A simple action without spaces, such as `{{.Values.nats}}`, can be part of any string. PyYAML
    would
    quote and wrap other actions, so they are represented by short placeholders until the YAML has
    been
    written.
    """

    def __init__(self) -> None:
        self._actions: dict[str, str] = {}
        self._numbers = count()

    def add_placeholder(self, action: str) -> str:
        """Register a Helm action, and return the placeholder to use for it in an object.

        An action that starts with `{{-` gets its own line, and the word INDENT in it is replaced by
        the
        indentation of that line. Any other action is used as a value.
        """
        placeholder = f"#{next(self._numbers)}"
        self._actions[placeholder] = action
        return placeholder

    def render_documents(
        self, objects: list[Any], variants: Variants
    ) -> Iterator[TemplateDocument]:
        """Yield a template document for each object, with `if` blocks derived from the variants."""
        for condition, _, value, rest in _list_items(objects, variants):
            yield TemplateDocument(
                value, condition, self._render(self._merge_variants(value, rest))
            )

    def _merge_variants(self, node: Any, variants: Variants) -> Any:
        """Return a copy of `node` with `if` and `end` placeholders around its conditional parts."""
        if not isinstance(node, dict | list):
            different = [condition for condition, variant in variants.items() if variant != node]
            assert not different, f"the value {node!r} changes if {different} is false"
            return node
        fields: list[tuple[str, Any]] = []
        for condition, items in groupby(_list_items(node, variants), lambda item: item.condition):
            merged = [(item.key, self._merge_variants(item.value, item.variants)) for item in items]
            begin, end = (
                self.add_placeholder(f"{{{{- if {condition} }}}}"),
                self.add_placeholder("{{- end }}"),
            )
            fields += [(begin, begin), *merged, (end, end)] if condition else merged
        if isinstance(node, list):
            return [value for _, value in fields]
        # A placeholder in a dictionary becomes a key with a null value, which `_LINE` matches.
        return {key: None if key in self._actions else value for key, value in fields}

    def _render(self, node: Any) -> str:
        text = yaml.dump(node, Dumper=_Dumper, sort_keys=False, width=100, explicit_start=True)
        text = _VALUE.sub(lambda match: self._actions[match[1]], _LINE.sub(self._render_line, text))
        return _SETTING.sub(r"{{ \1 }}", _STRING.sub(r"\1{{ \2 | quote }}", text))

    def _render_line(self, match: re.Match[str]) -> str:
        indent, placeholder = match.groups()
        return indent + self._actions[placeholder].replace("INDENT", str(len(indent)))


def join_documents(documents: Iterable[TemplateDocument]) -> str:
    """Concatenate documents, with one `if` block for consecutive ones that share a condition."""
    parts = []
    for condition, group in groupby(documents, lambda document: document.condition):
        text = "".join(document.text for document in group)
        parts.append(f"{{{{- if {condition} }}}}\n{text}{{{{- end }}}}\n" if condition else text)
    return "".join(parts)


def _list_items(node: Any, variants: Variants) -> Iterator[_Item]:
    """Yield the items of `node`, followed by the items that exist only in a variant."""
    present, others = (
        _index_by_key(node),
        {name: _index_by_key(variant) for name, variant in variants.items()},
    )
    for key, value in present.items():
        lacking = [condition for condition, variant in others.items() if key not in variant]
        rest = {condition: variant[key] for condition, variant in others.items() if key in variant}
        yield _Item(_conjoin(lacking), key, value, rest)
    for condition, variant in others.items():
        for key in [key for key in variant if key not in present]:
            yield _Item(_negate(condition), key, variant[key], {})


def _conjoin(conditions: list[str]) -> str:
    if len(conditions) < 2:
        return "".join(conditions)
    return " ".join(["and", *(f"({condition})" for condition in conditions)])


def _negate(condition: str) -> str:
    return condition[4:] if condition.startswith("not ") else f"not ({condition})"


def _index_by_key(items: Any) -> dict[str, Any]:
    if isinstance(items, dict):
        return items
    indexed = {_identify(item): item for item in items}
    assert len(indexed) == len(items), f"the chart would merge two of these items: {items}"
    return indexed


def _identify(item: Any) -> str:
    """Return a key that identifies the same list item in all variants."""
    match item:
        case {"kind": kind, "metadata": {"name": name, **rest}}:
            return f"{kind} {rest.get('namespace')}/{name}"
        case {"name": name}:
            return str(name)
        case {"ports": ports}:
            return repr(ports)
        case _:
            return repr(item)


class _Dumper(yaml.SafeDumper):
    """A YAML dumper that writes lists of plain strings on one line."""


def _represent_list(dumper: yaml.SafeDumper, items: list[Any]) -> yaml.Node:
    is_plain = all(isinstance(item, str) and not re.search("[{#]", item) for item in items)
    return dumper.represent_sequence("tag:yaml.org,2002:seq", items, flow_style=is_plain)


_Dumper.add_representer(list, _represent_list)
