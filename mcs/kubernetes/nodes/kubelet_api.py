"""Translation of kubelet API requests into requests for a subresource of the delegate.

An API server sends `kubectl logs`, `exec`, `attach` and `port-forward` to the kubelet of a pod's
node. For a proxy, the agent receives that request and forwards it to the delegate's API server.

The paths and parameters are those of pkg/kubelet/server and pkg/registry/core/pod/strategy.go.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Final
from urllib.parse import parse_qsl, unquote, urlencode, urlsplit

import msgspec

Headers = tuple[tuple[str, str], ...]
Query = tuple[tuple[str, str], ...]

RESOURCE_METRICS_PATH: Final = "/metrics/resource"
METRICS_PATH_ANNOTATION: Final = "metrics.k8s.io/resource-metrics-path"
"""The annotation of a Node that makes metrics-server scrape another path."""


class PodStreamSubresource(StrEnum):
    """A streaming subresource of a pod. The values are the names in the Kubernetes API."""

    LOG = "log"
    EXEC = "exec"
    ATTACH = "attach"
    PORT_FORWARD = "portforward"


class PodSubresourceRequest(msgspec.Struct, frozen=True, array_like=True):
    """A request for a streaming subresource of a running pod.

    Agents send this struct to each other, so the order of its fields must not change.

    Attributes:
        container: The name of the container, which is empty for port forwarding.
        query: The query parameters as the API server names them, without the container.
        headers: The headers that negotiate a protocol upgrade.
    """

    subresource: PodStreamSubresource
    namespace: str
    pod: str
    container: str
    query: Query
    method: str = "GET"
    headers: Headers = ()

    def build_path(self, namespace: str, name: str) -> str:
        """Return the API server URL path that sends this request to the pod `namespace/name`."""
        query = (("container", self.container), *self.query) if self.container else self.query
        path = f"/api/v1/namespaces/{namespace}/pods/{name}/{self.subresource}"
        return f"{path}?{urlencode(query)}"


_PATHS: Final = {
    "containerLogs": PodStreamSubresource.LOG,
    "exec": PodStreamSubresource.EXEC,
    "attach": PodStreamSubresource.ATTACH,
    "portForward": PodStreamSubresource.PORT_FORWARD,
}
_LOG_PARAMETERS: Final = (
    *("follow", "previous", "timestamps", "sinceSeconds", "sinceTime"),
    *("tailLines", "limitBytes", "stream"),
)
_PARAMETERS: Final = {
    PodStreamSubresource.LOG: {name: name for name in _LOG_PARAMETERS},
    PodStreamSubresource.EXEC: {"command": "command"},
    PodStreamSubresource.ATTACH: {},
    PodStreamSubresource.PORT_FORWARD: {"port": "ports"},
}
_STREAMS: Final = {"input": "stdin", "output": "stdout", "error": "stderr", "tty": "tty"}
_UPGRADE_HEADERS: Final = ("connection", "upgrade", "x-stream-protocol-version")
_WEBSOCKET_PREFIX: Final = "sec-websocket-"


def parse_kubelet_request(
    method: str, target: str, headers: Headers
) -> PodSubresourceRequest | None:
    """Parse a kubelet API request, or return None if it is not about a pod's subresource."""
    url = urlsplit(target)
    first, *rest = (unquote(part) for part in url.path.strip("/").split("/"))
    subresource = _PATHS.get(first)
    if subresource is None:
        return None
    container = (
        "" if subresource is PodStreamSubresource.PORT_FORWARD else rest.pop() if rest else ""
    )
    # The path contains the namespace, the pod name and optionally the pod's UID.
    if len(rest) not in (2, 3) or not all(rest):
        return None
    query = [
        _translate_parameter(subresource, name, value)
        for name, value in parse_qsl(url.query, keep_blank_values=True)
    ]
    return PodSubresourceRequest(
        subresource=subresource,
        namespace=rest[0],
        pod=rest[1],
        container=container,
        query=tuple(parameter for parameter in query if parameter is not None),
        method=method,
        headers=select_upgrade_headers(headers),
    )


def format_node_metrics_path(node: str) -> str:
    """Return the URL path at which the agent serves the resource metrics of a virtual node.

    All virtual nodes have the same address. By default, metrics-server also uses the same port for
    all nodes, so only the path can identify the node.
    """
    return f"{RESOURCE_METRICS_PATH}/{node}"


def select_upgrade_headers(headers: Headers) -> Headers:
    """Return only the headers that negotiate an upgrade, so that no credentials are forwarded."""
    return tuple(
        (name, value)
        for name, value in headers
        if name.lower() in _UPGRADE_HEADERS or name.lower().startswith(_WEBSOCKET_PREFIX)
    )


def find_required_node_subresource(path: str) -> str:
    """Return the RBAC subresource of `nodes`, such as `stats`, that guards a kubelet API path.

    The mapping is the same as in pkg/kubelet/server/auth.go.
    """
    first = path.strip("/").partition("/")[0]
    return {"metrics": "metrics", "stats": "stats", "logs": "log"}.get(first, "proxy")


def _translate_parameter(
    subresource: PodStreamSubresource, name: str, value: str
) -> tuple[str, str] | None:
    """Convert a kubelet query parameter to its API server form, or return None to drop it."""
    if subresource in (PodStreamSubresource.EXEC, PodStreamSubresource.ATTACH) and name in _STREAMS:
        return _STREAMS[name], "true" if value in ("1", "true") else "false"
    if (name, value) == ("stream", "All"):
        # `stream=All` is the default for container logs. Drop it, because API servers that cannot
        # separate stdout from stderr refuse the parameter.
        return None
    api_name = _PARAMETERS[subresource].get(name)
    return (api_name, value) if api_name else None
