"""Kubeconfigs as people have them, merged by kubernetes_asyncio.

Added here is what kubectl reads and the library does not: UTF-16, as PowerShell writes it, byte
order marks, empty files, pipes, and names and passwords that look like numbers. The first
current-context counts, and a path is relative to its own file. No error repeats what is in a file,
since that may be secret. The fields are described at
https://kubernetes.io/docs/reference/config-api/kubeconfig.v1/
"""

from __future__ import annotations

import functools
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

import msgspec
import yaml
from kubernetes_asyncio.config import kube_config
from kubernetes_asyncio.config.kube_config import ConfigNode, KubeConfigMerger

from mcs.errors import BadManifest, BadSettings
from mcs.kubernetes.yaml_loading import Loader, load_documents

_KINDS: Final = {"contexts": "context", "clusters": "cluster", "users": "user"}
_FILES: Final = {"certificate-authority", "client-certificate", "client-key", "tokenFile"}
_TYPED: Final = {"tag:yaml.org,2002:null", "tag:yaml.org,2002:bool", "tag:yaml.org,2002:merge"}
# Our error says more.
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
    """The merged content of the files at ``paths``, which are separated as in ``KUBECONFIG``."""

    def __init__(self, paths: str) -> None:
        """Raises BadSettings: a file cannot be read."""
        self._current = ""
        whole = os.path.expanduser(paths)  # noqa: PTH111 - unlike Path, it bears users without a home
        has_colon = os.pathsep in paths and Path(whole).is_file()
        super().__init__("" if has_colon else paths)
        if has_colon:
            self.paths.append(whole)
            self.load_config(whole)

    def load_config(self, path: str) -> None:
        """Add a file. The library calls this for each."""
        try:
            config = msgspec.convert(_content(Path(path)), _Config)
        except msgspec.ValidationError as error:  # it names types and fields, no values
            raise BadSettings(f"kubeconfig {path}: {error}") from error
        self._current = self._current or config.current_context or ""
        if self.config_merged is None:
            self.config_merged = ConfigNode("kubeconfig", {kind: [] for kind in _KINDS})
        for kind, word in _KINDS.items():
            entries = getattr(config, kind) or ()
            plain = [
                {"name": each.name, word: _plain(getattr(each, word), path)} for each in entries
            ]
            self._merge(kind, plain, path)
            for node in self.config_merged.value[kind]:  # else errors would name it by its content
                node.name = f"{word} {node['name']!r}"

    def names(self, kind: str) -> tuple[str, ...]:
        """Those of all ``contexts`` or ``clusters``."""
        merged = self.config_merged
        return tuple(each["name"] for each in merged.value[kind]) if merged else ()

    def chosen(self, context: str | None) -> str:
        """The name of a context; without one, that of the current context.

        Raises:
            BadSettings: it is missing, or its cluster is.
        """
        name, known = context or self._current, self.names("contexts")
        source = f"kubeconfig {os.pathsep.join(self.paths)}"
        if name not in known:
            lacks = f"has no context {name!r}" if name else "has no current context"
            raise BadSettings(f"{source} {lacks}; it has: {', '.join(known) or 'none'}")
        merged: Any = self.config_merged
        cluster = merged["contexts"].get_with_name(name)["context"].safe_get("cluster")
        if cluster not in self.names("clusters"):
            raise BadSettings(
                f"{source}: context {name!r} names the cluster {cluster!r}, which is missing"
            )
        return name


def save_tokens(path: str, user: str, tokens: Mapping[str, str]) -> None:
    """Keep a user's renewed tokens in the kubeconfig at ``path``, which others read meanwhile.

    Raises:
        OSError: it cannot be written.
    """
    file = Path(path).resolve()
    (content,) = load_documents(file.read_bytes())
    for each in content["users"]:
        if str(each["name"]) == user:
            each["user"]["auth-provider"]["config"].update(tokens)
            break
    made = file.with_name(f".{file.name}.{os.getpid()}")
    made.touch(mode=0o600)
    try:
        made.write_text(yaml.safe_dump(content, sort_keys=False), encoding="utf-8")
        made.chmod(file.stat().st_mode & 0o777)
        made.replace(file)
    finally:
        made.unlink(missing_ok=True)


class _Loader(Loader):
    """Leaves numbers and dates as text: a name or a password may look like one."""

    yaml_implicit_resolvers = {
        first: [each for each in resolvers if each[0] in _TYPED]
        for first, resolvers in yaml.SafeLoader.yaml_implicit_resolvers.items()
    }


def _content(file: Path) -> dict[str, Any]:
    try:
        data = _piped(file, file.stat().st_ino) if file.is_fifo() else file.read_bytes()
        content = next(iter(load_documents(data, loader=_Loader, first_only=True)), None)
    except BadManifest as error:
        raise BadSettings(f"kubeconfig {file}: {error}") from None
    except OSError as error:
        raise BadSettings(f"kubeconfig {file} cannot be read: {error.strerror}") from error
    except yaml.MarkedYAMLError as error:
        line = error.problem_mark.line + 1 if error.problem_mark else 1
        raise BadSettings(
            f"kubeconfig {file} is no valid YAML: correct it at line {line}"
        ) from None
    except (yaml.YAMLError, ValueError):
        raise BadSettings(f"kubeconfig {file} is no text: save it in UTF-8") from None
    if not isinstance(content, dict | None):
        raise BadSettings(f"kubeconfig {file} has no contexts: it is another file")
    return content or {}


@functools.cache
def _piped(file: Path, _inode: int) -> bytes:
    """What came through a pipe, such as that of ``<(kind get kubeconfig)``, which is read once."""
    return file.read_bytes()


def _plain(value: msgspec.Struct | None, path: str) -> dict[str, Any]:
    """What an entry of the file at ``path`` has, as the library takes it."""
    found = {key: each for key, each in msgspec.to_builtins(value or {}).items() if each}
    for key in _FILES & found.keys():
        found[key] = _beside(path, found[key])
    if os.sep in (command := found.get("exec", {}).get("command") or ""):  # others are in PATH
        found["exec"]["command"] = _beside(path, command)
    return found


def _beside(path: str, named: str) -> str:
    return os.path.normpath(Path(path).absolute().parent / named)
