"""Writes Kubernetes objects as a Helm template, whose conditions it finds by comparison.

The objects are made once with all settings on, and once without each setting. What is missing then
stands between `{{- if }}` and `{{- end }}`.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from itertools import count, groupby
from typing import Any, NamedTuple

import yaml

Variants = Mapping[str, Any]
"""The condition of a setting → the objects without it."""

_LINE = re.compile(r"^( *)(?:- )?'(#\d+)'(?:: null)?$", re.MULTILINE)
_VALUE = re.compile(r"(?<=: )'(#\d+)'$", re.MULTILINE)
_SETTING = re.compile(r"\{\{(\.\S*?)\}\}")
_STRING = re.compile(rf"^( *(?:- )*(?:[\w./-]+: )?)'{_SETTING.pattern}'$", re.MULTILINE)


class Document(NamedTuple):
    """One object of a template."""

    object: Any
    condition: str
    text: str


class _Item(NamedTuple):
    """A field of an object, or an item of a list."""

    condition: str
    key: str
    value: Any
    variants: Variants


class Template:
    """A template in the making.

    An action such as ``{{.Values.nats}}``, without spaces, may be a part of any string. Others are
    short marks until PyYAML is done, which would quote and break them.
    """

    def __init__(self) -> None:
        self._actions: dict[str, str] = {}
        self._numbers = count()

    def mark(self, action: str) -> str:
        """A value, or a line of its own if ``action`` begins with ``{{-``. INDENT in such a line
        is its indentation.
        """
        mark = f"#{next(self._numbers)}"
        self._actions[mark] = action
        return mark

    def documents(self, objects: list[Any], variants: Variants) -> Iterator[Document]:
        """Each object with its text in the template."""
        for condition, _, value, rest in _items(objects, variants):
            yield Document(value, condition, self._text(self._merged(value, rest)))

    def _merged(self, whole: Any, variants: Variants) -> Any:
        """``whole``, with marks around what depends on a setting."""
        if not isinstance(whole, dict | list):
            different = [condition for condition, each in variants.items() if each != whole]
            assert not different, f"{whole!r} has another value without {different}"
            return whole
        fields: list[tuple[str, Any]] = []
        for condition, items in groupby(_items(whole, variants), lambda item: item.condition):
            found = [(item.key, self._merged(item.value, item.variants)) for item in items]
            begin, end = self.mark(f"{{{{- if {condition} }}}}"), self.mark("{{- end }}")
            fields += [(begin, begin), *found, (end, end)] if condition else found
        if isinstance(whole, list):
            return [value for _, value in fields]
        return {key: None if key in self._actions else value for key, value in fields}

    def _text(self, found: Any) -> str:
        text = yaml.dump(found, Dumper=_Dumper, sort_keys=False, width=100, explicit_start=True)
        text = _VALUE.sub(lambda match: self._actions[match[1]], _LINE.sub(self._line, text))
        return _SETTING.sub(r"{{ \1 }}", _STRING.sub(r"\1{{ \2 | quote }}", text))

    def _line(self, match: re.Match[str]) -> str:
        indent, mark = match.groups()
        return indent + self._actions[mark].replace("INDENT", str(len(indent)))


def joined(documents: Iterable[Document]) -> str:
    """The text of several documents; neighbours with one condition share it."""
    parts = []
    for condition, group in groupby(documents, lambda each: each.condition):
        text = "".join(each.text for each in group)
        parts.append(f"{{{{- if {condition} }}}}\n{text}{{{{- end }}}}\n" if condition else text)
    return "".join(parts)


def _items(whole: Any, variants: Variants) -> Iterator[_Item]:
    """The items of ``whole``, then those that only a variant has."""
    present, others = _keyed(whole), {name: _keyed(each) for name, each in variants.items()}
    for key, value in present.items():
        lacking = [condition for condition, each in others.items() if key not in each]
        rest = {condition: each[key] for condition, each in others.items() if key in each}
        yield _Item(_all(lacking), key, value, rest)
    for condition, each in others.items():
        for key in [key for key in each if key not in present]:
            yield _Item(_not(condition), key, each[key], {})


def _all(conditions: list[str]) -> str:
    if len(conditions) < 2:
        return "".join(conditions)
    return " ".join(["and", *(f"({each})" for each in conditions)])


def _not(condition: str) -> str:
    return condition[4:] if condition.startswith("not ") else f"not ({condition})"


def _keyed(items: Any) -> dict[str, Any]:
    return items if isinstance(items, dict) else {_identity(item): item for item in items}


def _identity(item: Any) -> str:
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
    """Writes lists of words on one line."""


def _list(dumper: yaml.SafeDumper, items: list[Any]) -> yaml.Node:
    words = all(isinstance(each, str) and not re.search("[{#]", each) for each in items)
    return dumper.represent_sequence("tag:yaml.org,2002:seq", items, flow_style=words)


_Dumper.add_representer(list, _list)
