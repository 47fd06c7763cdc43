"""Measures the memory that is reachable from some objects, without knowing their classes."""

import asyncio
import gc
from collections import Counter, deque
from types import CodeType, CoroutineType, FunctionType, ModuleType

BYTES_PER_UNIT = 1024


def measure_reachable(roots, *, excluded):
    """Count the references that are reachable from the roots, by the attribute that holds them.

    Counting references instead of objects also finds a container that grows by entries which
    exist anyway, such as small numbers. Long strings and buffers add one unit per KiB.

    Args:
        roots: The objects to start from, by name.
        excluded: Types whose instances are not followed, such as fake servers.

    Returns:
        A Counter. Each key names the nearest attribute of an mcs service, such as
        `Executor._left`, so that a failing test shows which structure grows.
    """
    excluded = (type, ModuleType, CodeType, *excluded)
    sizes, seen = Counter(), {}
    pending = deque(roots.items())
    while pending:
        holder, value = pending.popleft()
        sizes[holder] += 1
        if value is None or id(value) in seen or isinstance(value, excluded):
            continue
        seen[id(value)] = value
        if isinstance(value, str | bytes | bytearray):
            sizes[holder] += len(value) // BYTES_PER_UNIT
        else:
            pending.extend(_list_references(holder, value))
    return sizes


def _list_references(holder, value):
    """Return the objects that a value refers to, each with the name of its holder."""
    if type(value).__module__.startswith("mcs.") and hasattr(value, "__dict__"):
        named = [(f"{type(value).__name__}.{name}", each) for name, each in vars(value).items()]
        if not isinstance(value, dict | list | set | tuple):
            return named
    if isinstance(value, CoroutineType) and "/mcs/" in value.cr_code.co_filename:
        holder = f"variables of {value.__qualname__}"
    if isinstance(value, asyncio.Future):
        holder = "tasks and futures"
    if isinstance(value, FunctionType):
        # The globals of a function would lead to the whole interpreter.
        references = [value.__closure__, value.__defaults__, value.__kwdefaults__]
    elif isinstance(value, dict):
        # The garbage collector skips keys that are strings.
        references = [] if "__builtins__" in value else [*value, *value.values()]
    else:
        references = gc.get_referents(value)
    return [(holder, each) for each in references]
