"""The options that limit the connections and bandwidth of each peer cluster."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final, TypeVar

from mcs.commands.cli_support.option_types import RegexOptionType
from mcs.commands.cli_support.options import option_with_env_var
from mcs.tunnel.limits import MIB, TunnelLimits

F = TypeVar("F", bound=Callable[..., Any])

PEER_LIMIT: Final = RegexOptionType(
    r"^([a-z0-9]([-a-z0-9]*[a-z0-9])?=)?[1-9][0-9]{0,6}$",
    "a limit: use a positive number such as 100, or CLUSTER=100 for one cluster",
)
_DEFAULTS: Final = TunnelLimits()


def tunnel_options(command: F) -> F:
    """Add the options `--peer-connections` and `--peer-bandwidth` to a command."""
    connections = option_with_env_var(
        "--peer-connections",
        metavar="[CLUSTER=]NUMBER",
        type=PEER_LIMIT,
        multiple=True,
        help="Maximum number of connections that each relay replica accepts from another cluster, "
        "and that it opens to another cluster. Repeat the option to set limits for single "
        f"clusters. Default: {_DEFAULTS.max_connections}.",
    )
    bandwidth = option_with_env_var(
        "--peer-bandwidth",
        metavar="[CLUSTER=]MIB",
        type=PEER_LIMIT,
        multiple=True,
        help="Maximum bandwidth between each relay replica and another cluster, in MiB per second "
        "for each direction. Repeat the option to set limits for single clusters. Default: "
        f"{_DEFAULTS.bytes_per_second // MIB}.",
    )
    decorated: F = connections(bandwidth(command))
    return decorated


def to_tunnel_limits(options: Mapping[str, Any]) -> TunnelLimits:
    """Convert the parsed values of `tunnel_options` to limits."""
    connections = _parse_limits(options["peer_connections"], 1)
    bandwidth = _parse_limits(options["peer_bandwidth"], MIB)
    return TunnelLimits(
        max_connections=connections.pop("", _DEFAULTS.max_connections),
        bytes_per_second=bandwidth.pop("", _DEFAULTS.bytes_per_second),
        max_connections_by_cluster=tuple(connections.items()),
        bytes_per_second_by_cluster=tuple(bandwidth.items()),
    )


def _parse_limits(values: Iterable[str], unit: int) -> dict[str, int]:
    """Return the limits by cluster, with the limit for all other clusters under the key ""."""
    parts = (value.rpartition("=") for value in values)
    return {cluster: int(number) * unit for cluster, _, number in parts}
