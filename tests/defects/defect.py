"""A deliberate defect: a line or two of mcs that are changed while a test runs.

The code object of the function is replaced, so the change is effective wherever the function was
imported; also in the checkers, which share the folds and decisions of mcs. If the changed line no
longer exists in mcs, that is an error.
"""

import __future__

import inspect
from contextlib import contextmanager
from typing import NamedTuple

import pytest


class Edit(NamedTuple):
    """Replace ``old`` by ``new`` in ``function`` (or a property)."""

    function: object
    old: str
    new: str


class Defect(NamedTuple):
    """``what``: a description; ``caught_by``: the invariants that a run with this defect may
    violate, or ``crash`` (a process ends by an unexpected error), or ``determinism`` (a seed runs
    differently in two processes).
    """

    what: str
    caught_by: tuple[str, ...]
    edits: tuple[Edit, ...]

    @property
    def is_in_nats_adapter(self):
        modules = (getattr(edit.function, "__module__", "") for edit in self.edits)
        return all(module.startswith("mcs.adapters.nats.") for module in modules)

    @contextmanager
    def switched_on(self):
        changes = {}
        for edit in self.edits:
            function = getattr(edit.function, "fget", edit.function)  # a property's
            function = getattr(function, "__func__", function)  # a class method's
            changes.setdefault(function, []).append(edit)
        with pytest.MonkeyPatch.context() as patch:
            for function, edits in changes.items():
                patch.setattr(function, "__code__", _edited(function, edits))
            yield


def _edited(function, edits):
    """The code of ``function`` with these edits."""
    source = inspect.getsource(function)
    for edit in edits:
        count = source.count(edit.old)
        assert count == 1, f"{function.__qualname__} has {count} times {edit.old!r}"
        source = source.replace(edit.old, edit.new)
    if source[0].isspace():
        source = f"class _:\n{source}"  # a method is indented
    flags = __future__.annotations.compiler_flag
    code = compile(source, function.__code__.co_filename, "exec", flags, dont_inherit=True)
    while code.co_name != function.__name__:
        code = next(each for each in code.co_consts if inspect.iscode(each))
    assert code.co_freevars == function.__code__.co_freevars
    return code
