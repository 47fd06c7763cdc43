"""Reading of kubeconfig files without kubernetes_asyncio, which is slow to import."""

from __future__ import annotations

import functools
import os
from pathlib import Path
from typing import Any, Final

import msgspec
import yaml

from mcs.errors import BadManifest, BadSettings
from mcs.kubernetes.yaml_loading import ManifestYamlLoader, load_yaml_documents

_RESOLVED_TAGS: Final = {
    "tag:yaml.org,2002:null",
    "tag:yaml.org,2002:bool",
    "tag:yaml.org,2002:merge",
}


class _Context(msgspec.Struct):
    namespace: str | None = None
    cluster: str | None = None


class _NamedContext(msgspec.Struct):
    name: str
    context: _Context | None = None


class _Contexts(msgspec.Struct, rename="kebab"):
    current_context: str | None = None
    contexts: list[_NamedContext] | None = None


def find_context_namespace(kubeconfig: str = "", context: str = "") -> str:
    """Return the namespace of a kubeconfig context, or "" if the context does not set one.

    Files that are missing or invalid are skipped, because many commands work without a kubeconfig.

    Args:
        kubeconfig: The files to read. The default is `KUBECONFIG`, or else `~/.kube/config`.
        context: The name of the context. The default is the current context.
    """
    return _find_context(kubeconfig, context)[1].namespace or ""


def find_current_context() -> tuple[str, str]:
    """Return the names of the current context and of its cluster entry, or empty strings."""
    name, context = _find_context("", "")
    return name, context.cluster or ""


def _find_context(kubeconfig: str, context: str) -> tuple[str, _Context]:
    contexts: dict[str, _Context | None] = {}
    for file in list_kubeconfig_files(kubeconfig):
        try:
            config = msgspec.convert(read_kubeconfig_file(file), _Contexts)
        except (BadSettings, msgspec.ValidationError):
            continue
        # If several kubeconfig files set the current context or define a context with the same
        # name, use the value from the first file, as kubectl does.
        context = context or config.current_context or ""
        for entry in config.contexts or ():
            contexts.setdefault(entry.name, entry.context)
    return context, contexts.get(context) or _Context()


def list_kubeconfig_files(kubeconfig: str = "") -> list[Path]:
    """Return the kubeconfig files that exist.

    The paths come from the argument `kubeconfig`. If the argument is empty, they come from the
    variable `KUBECONFIG`, and the last resort is `~/.kube/config`.
    """
    paths = kubeconfig or os.environ.get("KUBECONFIG") or "~/.kube/config"
    # A colon separates the paths in a list, but a file name can also contain a colon. Therefore,
    # try the whole text as one path before splitting it into a list.
    for names in ([paths], paths.split(os.pathsep)):
        # Use `os.path`, because `Path.expanduser` raises an error if the user has no home folder,
        # and `Path.exists` raises an error if the user may not access a parent folder.
        expanded = (os.path.expanduser(name) for name in names)  # noqa: PTH111
        if files := [Path(name) for name in expanded if os.path.exists(name)]:  # noqa: PTH110
            return files
    return []


class _Loader(ManifestYamlLoader):
    """A YAML loader that reads numbers and dates as strings.

    In a kubeconfig, a name or a password such as `0123` must not be converted to a number.
    """

    yaml_implicit_resolvers = {
        first: [resolver for resolver in resolvers if resolver[0] in _RESOLVED_TAGS]
        for first, resolvers in yaml.SafeLoader.yaml_implicit_resolvers.items()
    }


def read_kubeconfig_file(file: Path) -> dict[str, Any]:
    """Return the content of one kubeconfig file.

    Raises:
        BadSettings: The file cannot be read or is not a YAML mapping.
    """
    try:
        data = _read_pipe(file, file.stat().st_ino) if file.is_fifo() else file.read_bytes()
        content = next(iter(load_yaml_documents(data, loader=_Loader, first_only=True)), None)
    except BadManifest as error:
        raise BadSettings(f"kubeconfig {file}: {error}") from None
    except OSError as error:
        raise BadSettings(f"kubeconfig {file} cannot be read: {error.strerror}") from error
    except yaml.MarkedYAMLError as error:
        line = error.problem_mark.line + 1 if error.problem_mark else 1
        raise BadSettings(f"kubeconfig {file} is not valid YAML: check line {line}") from None
    except (yaml.YAMLError, ValueError):
        raise BadSettings(f"kubeconfig {file} is not a valid text file: save it as UTF-8") from None
    if not isinstance(content, dict | None):
        raise BadSettings(f"kubeconfig {file} has the wrong format: expected a YAML mapping")
    return content or {}


@functools.cache
def _read_pipe(file: Path, _inode: int) -> bytes:
    """Read a pipe, such as `<(kind get kubeconfig)`, and cache the content.

    A pipe can be read only once, but mcs may load its kubeconfig several times.
    """
    return file.read_bytes()
