"""Deferred loading of the API and model classes of kubernetes_asyncio, which mcs does not use.

The library's packages import about a thousand generated classes, which take a third of a relay's
memory. The classes remain available to other code in the process, and are loaded on first use.
"""

from __future__ import annotations

import importlib
import importlib.util
import sys
from collections.abc import Mapping
from typing import Final

_LIBRARY: Final = "kubernetes_asyncio"


def defer_generated_classes() -> None:
    """Let the library's modules be imported without the generated classes."""
    if _LIBRARY in sys.modules:
        return
    _defer_package(_LIBRARY, {})
    _defer_package(
        f"{_LIBRARY}.client", {"ApiClient": "api_client", "Configuration": "configuration"}
    )
    _defer_package(f"{_LIBRARY}.client.models", {})


def _defer_package(name: str, exports: Mapping[str, str]) -> None:
    """Register a package, but run its `__init__.py` only when one of its names is needed.

    `importlib.util.LazyLoader` does not suit, because importing a submodule triggers it.

    Args:
        name: The full name of the package.
        exports: Names that are available without running that file, each with its submodule.
    """
    spec = importlib.util.find_spec(name)
    if spec is None or (loader := spec.loader) is None:
        return
    package = importlib.util.module_from_spec(spec)

    def load_attribute(attribute: str) -> object:
        if attribute in exports:
            return getattr(importlib.import_module(f"{name}.{exports[attribute]}"), attribute)
        if importlib.util.find_spec(f"{name}.{attribute}"):
            return importlib.import_module(f"{name}.{attribute}")
        del vars(package)["__getattr__"]
        loader.exec_module(package)
        return getattr(package, attribute)

    vars(package)["__getattr__"] = load_attribute
    sys.modules[name] = package
    parent, _, child = name.rpartition(".")
    if parent:
        setattr(sys.modules[parent], child, package)
