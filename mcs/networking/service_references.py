"""Detection of the Services that a pod evidently connects to, from its variables and commands.

A word counts only where it is clearly a host name, because a Service often has the name of a
program, a user or a database, and a false warning teaches people to ignore warnings.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple, cast

from mcs.kubernetes.json_data import Json, get_list
from mcs.networking.open_services import API_SERVER, ServiceName, parse_cluster_dns_name
from mcs.networking.source_services import list_containers

MAX_TEXT_LENGTH: Final = 64 * 1024
"""The number of characters that are searched in one pod or ConfigMap."""

# The repetitions are bounded, so that a long word cannot make the search slow.
_HOST: Final = r"(?P<host>[a-z][a-z0-9.-]{0,252})(?![\w.-])"
_START: Final = r"(?<![\w./$-])"
_HOST_KEY: Final = r"(?i:host|hostname|servers?|addr|address|endpoint|url|uri)"
_CERTAIN: Final = tuple(
    map(
        re.compile,
        (
            rf"(?<!docker)(?<!s3)(?<!s3a)(?<!gs)://(?:[^\s/@]{{0,200}}@)?{_HOST}",
            rf"""{_HOST_KEY}["']? ?[=:] ?["']?{_HOST}(?!://)""",
            rf"(?:^|\s)(?:-h|--[a-z-]{{0,40}}{_HOST_KEY}) {_HOST}(?!://)",
            rf"{_START}(?=[a-z0-9.-]{{3,200}}\.svc\b){_HOST}",
        ),
    )
)
_WITH_PORT: Final = re.compile(rf"{_START}{_HOST}(?=[: ](?P<port>\d{{1,5}})(?![\w.]))")
_VARIABLE: Final = re.compile(r"\$[({]?([A-Z][A-Z0-9_]{0,62})_SERVICE_HOST\b")


class ServiceReference(NamedTuple):
    """A host name that may be the name of a Service.

    Attributes:
        port: The port that the Service must have to count, or 0 if the context proves enough.
    """

    service: ServiceName
    port: int = 0


def join_settings(spec: Json) -> str:
    """Return the commands and the literal variables of a pod's containers as one text."""
    lines = []
    for container in list_containers(spec):
        words = cast(list[str], [*get_list(container, "command"), *get_list(container, "args")])
        lines.append(" ".join(map(str, words)))
        lines += [
            f"{item.get('name')}={item.get('value', '')}" for item in get_list(container, "env")
        ]
    return "\n".join(lines)


def join_config_map(data: Mapping[str, object]) -> str:
    """Return the `data` of a ConfigMap as one text."""
    return "\n".join(f"{key}={value}" for key, value in data.items())


def find_service_references(text: str, namespace: str) -> set[ServiceReference]:
    """Return the Services that a text may refer to, for a pod in `namespace`."""
    text = text[:MAX_TEXT_LENGTH]
    hosts = [(match["host"], 0) for pattern in _CERTAIN for match in pattern.finditer(text)]
    hosts += [(match["host"], int(match["port"]) or -1) for match in _WITH_PORT.finditer(text)]
    hosts += [(name.lower().replace("_", "-"), 0) for name in _VARIABLE.findall(text)]
    return {
        ServiceReference(service, port)
        for host, port in hosts
        for service in _list_meanings(host.rstrip("."), namespace)
        if service != API_SERVER and service.is_valid
    }


def _list_meanings(host: str, namespace: str) -> Iterator[ServiceName]:
    """Yield the Services that the DNS search path of a pod tries for a host name."""
    if qualified := parse_cluster_dns_name(host):
        yield qualified._replace(host="")
        return
    match host.split("."):
        case [name]:
            yield ServiceName(namespace, name)
        case [first, second]:
            yield ServiceName(second, first)
            # The name of a StatefulSet's pod, such as `db-0.db`, ends with a number.
            if first[-1:].isdigit():
                yield ServiceName(namespace, second)
        case [first, name, other] if first[-1:].isdigit():
            yield ServiceName(other, name)
