"""Parsing and merging of kubeconfig files, on top of kubernetes_asyncio.

This module adds support for input that kubectl accepts but the library does not: UTF-16 as written
by PowerShell, byte order marks, empty files, pipes, and names and passwords that look like numbers.
As in kubectl, the first `current-context` wins, and a relative path is resolved against the file
that contains it.

Error messages never quote the content of a file, because it may contain secrets. The fields are
described at https://kubernetes.io/docs/reference/config-api/kubeconfig.v1/
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

import msgspec
import yaml
from kubernetes_asyncio.config import kube_config
from kubernetes_asyncio.config.kube_config import ConfigNode, KubeConfigMerger

from mcs.adapters.kubernetes.kubeconfig_files import read_kubeconfig_file
from mcs.errors import BadSettings
from mcs.kubernetes.yaml_loading import load_yaml_documents

_SECTIONS: Final = {"contexts": "context", "clusters": "cluster", "users": "user"}
_PATH_FIELDS: Final = {"certificate-authority", "client-certificate", "client-key", "tokenFile"}
# Suppress the warning of kubernetes_asyncio about a missing kubeconfig, because
# `open_api_server_client` raises a more helpful error.
kube_config.logger.addFilter(lambda record: "Config not found" not in record.msg)


class _Context(msgspec.Struct):
    cluster: str | None = None
    user: str | None = None


class _Cluster(msgspec.Struct, rename="kebab"):
    server: str | None = None
    tls_server_name: str | None = None
    insecure_skip_tls_verify: bool | None = None
    certificate_authority: str | None = None
    certificate_authority_data: str | None = None
    proxy_url: str | None = None
    disable_compression: bool | None = None
    extensions: list[dict[str, Any]] | None = None


class _User(msgspec.Struct, rename="kebab"):
    token: str | None = None
    token_file: str | None = msgspec.field(name="tokenFile", default=None)
    username: str | None = None
    password: str | None = None
    client_certificate: str | None = None
    client_certificate_data: str | None = None
    client_key: str | None = None
    client_key_data: str | None = None
    exec: dict[str, str | bool | list[str | dict[str, str | None]] | None] | None = None
    auth_provider: dict[str, str | dict[str, str | None] | None] | None = None
    as_: str | None = msgspec.field(name="as", default=None)
    as_uid: str | None = None
    as_groups: list[str] | None = None
    as_user_extra: dict[str, list[str]] | None = None


class _Entry(msgspec.Struct):
    name: str
    context: _Context | None = None
    cluster: _Cluster | None = None
    user: _User | None = None


class _Config(msgspec.Struct, rename="kebab"):
    current_context: str | None = None
    contexts: list[_Entry] | None = None
    clusters: list[_Entry] | None = None
    users: list[_Entry] | None = None


class Kubeconfig(KubeConfigMerger):
    """The merged content of one or more kubeconfig files."""

    def __init__(self, paths: str) -> None:
        """Load and merge the files in `paths`, which are separated as in `KUBECONFIG`.

        Raises:
            BadSettings: A file cannot be read or is not a valid kubeconfig.
        """
        self._current = ""
        expanded = os.path.expanduser(paths)  # noqa: PTH111 - Path fails without a home folder
        # kubernetes_asyncio splits `paths` at each colon, as in the KUBECONFIG variable. Detect a
        # single file whose name contains a colon, so that it can be loaded without splitting.
        has_colon = os.pathsep in paths and Path(expanded).is_file()
        super().__init__("" if has_colon else paths)
        if has_colon:
            self.paths.append(expanded)
            self.load_config(expanded)

    def load_config(self, path: str) -> None:
        """Merge one kubeconfig file into the configuration, as kubernetes_asyncio requests.

        The library calls this method once per file.
        """
        try:
            config = msgspec.convert(read_kubeconfig_file(Path(path)), _Config)
        except msgspec.ValidationError as error:
            # The error is safe to quote, because it names only types and fields, and no values.
            raise BadSettings(f"kubeconfig {path}: {error}") from error
        self._current = self._current or config.current_context or ""
        if self.config_merged is None:
            self.config_merged = ConfigNode("kubeconfig", {kind: [] for kind in _SECTIONS})
        for kind, entry_key in _SECTIONS.items():
            entries = getattr(config, kind) or ()
            converted = [
                {"name": entry.name, entry_key: _to_library_dict(getattr(entry, entry_key), path)}
                for entry in entries
            ]
            self._merge(kind, converted, path)
            # kubernetes_asyncio labels each kubeconfig entry for use in error messages. The default
            # label includes the entry's content, which can contain credentials. Replace the label
            # to keep credentials out of error messages.
            for node in self.config_merged.value[kind]:
                node.name = f"{entry_key} {node['name']!r}"

    def list_names(self, kind: str) -> tuple[str, ...]:
        """Return the names of all entries in a section, such as `contexts` or `clusters`."""
        merged = self.config_merged
        return tuple(entry["name"] for entry in merged.value[kind]) if merged else ()

    def resolve_context(self, context: str | None) -> str:
        """Validate a context name and return it. The default is the current context.

        Raises:
            BadSettings: The context or its cluster is not defined.
        """
        name, known = context or self._current, self.list_names("contexts")
        source = f"kubeconfig {os.pathsep.join(self.paths)}"
        if name not in known:
            problem = f"has no context {name!r}" if name else "has no current context"
            raise BadSettings(
                f"{source} {problem}; available contexts: {', '.join(known) or 'none'}"
            )
        merged: Any = self.config_merged
        cluster = merged["contexts"].get_with_name(name)["context"].safe_get("cluster")
        if cluster not in self.list_names("clusters"):
            raise BadSettings(
                f"{source}: context {name!r} refers to cluster {cluster!r}, which is not defined"
            )
        return name


def save_tokens(path: str, user: str, tokens: Mapping[str, str]) -> None:
    """Write a user's renewed OIDC tokens to a kubeconfig file.

    The file is replaced atomically, because other programs may read it at the same time.

    Raises:
        OSError: The file cannot be written.
    """
    file = Path(path).resolve()
    (content,) = load_yaml_documents(file.read_bytes())
    for entry in content["users"]:
        if str(entry["name"]) == user:
            entry["user"]["auth-provider"]["config"].update(tokens)
            break
    temporary = file.with_name(f".{file.name}.{os.getpid()}")
    temporary.touch(mode=0o600)
    try:
        temporary.write_text(yaml.safe_dump(content, sort_keys=False), encoding="utf-8")
        temporary.chmod(file.stat().st_mode & 0o777)
        temporary.replace(file)
    finally:
        temporary.unlink(missing_ok=True)


def _to_library_dict(value: msgspec.Struct | None, path: str) -> dict[str, Any]:
    """Convert a kubeconfig entry to a dict for kubernetes_asyncio, with absolute file paths."""
    fields = {key: item for key, item in msgspec.to_builtins(value or {}).items() if item}
    for key in _PATH_FIELDS & fields.keys():
        fields[key] = _resolve_path(path, fields[key])
    # Make the path of a credential plugin absolute only if it contains a directory. A bare command
    # name must stay unchanged, so that it is looked up in PATH.
    if os.sep in (command := fields.get("exec", {}).get("command") or ""):
        fields["exec"]["command"] = _resolve_path(path, command)
    return fields


def _resolve_path(path: str, relative: str) -> str:
    return os.path.normpath(Path(path).absolute().parent / relative)
