"""The fields of a pod spec with which a delegate finds the Services of its source."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Final, NamedTuple, cast

import msgspec

from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.kubernetes.objects.shared_services import is_reserved_service_name
from mcs.networking.open_services import API_SERVER, OpenService, ServiceName

_CONTAINER_FIELDS: Final = ("initContainers", "containers")
_DNS_NAME: Final = re.compile(r"[a-z0-9][a-z0-9.-]*")
_VARIABLE: Final = re.compile(r"\$[({]?([A-Z][A-Z0-9_]{0,62})_SERVICE_(?:HOST|PORT)")
# The API server refuses a `dnsConfig` that exceeds these limits.
_MAX_NAME_SERVERS: Final = 3
_MAX_SEARCH_DOMAINS: Final = 32


class ServiceClient(NamedTuple):
    """The properties of a remote pod that decide which Services it gets.

    Attributes:
        mentioned: The words in the pod's variables and commands that could be DNS names.
        has_identity: Whether the pod keeps the identity that it has in its source.
        peers: The names of the Services through which the pod finds its peers in the target.
        uses_relay_dns: Whether the pod uses the relay's DNS server. If not, it gets host aliases.
    """

    namespace: str
    mentioned: frozenset[str] = frozenset()
    has_identity: bool = False
    peers: tuple[str, ...] = ()
    uses_relay_dns: bool = False

    def depends_on(self, key: ServiceName) -> bool:
        """Return whether the pod's spec shows that the pod needs a Service."""
        if key == API_SERVER:
            return self.has_identity
        is_neighbor = key.namespace == self.namespace
        return str(key) in self.mentioned or (is_neighbor and key.short in self.mentioned)


def list_mentioned_names(spec: Json) -> frozenset[str]:
    """Return the words in a pod's variables and commands, without a `.svc` and what follows it.

    A reference such as `$(DB_SERVICE_HOST)` counts as the name of its Service.
    """
    fields = [
        container.get(field)
        for container in list_containers(spec)
        for field in ("command", "args", "env")
    ]
    text = msgspec.json.encode(fields).decode().replace("\\n", " ")
    words = _DNS_NAME.findall(text)
    words += [name.lower().replace("_", "-") for name in _VARIABLE.findall(text)]
    return frozenset(f"{word}.".partition(".svc.")[0].rstrip(".") for word in words)


def list_containers(spec: Json) -> list[Json]:
    """Return the init containers and the regular containers of a pod."""
    return [container for field in _CONTAINER_FIELDS for container in get_list(spec, field)]


def rank_services(services: Iterable[OpenService], client: ServiceClient) -> list[OpenService]:
    """Return the Services that lead a pod to its source, starting with the most important ones.

    The result leaves out the names that only a DNS server can resolve. Those are external names,
    generated names of pods, and the names through which the pod finds its peers in the target.
    """

    def is_for_peers(service: OpenService) -> bool:
        key = service.key
        return (
            key.namespace == client.namespace
            and not key.host
            and (key.name in client.peers or (service.is_headless and service.is_copied))
        )

    def rank(service: OpenService) -> tuple[object, ...]:
        key = service.key
        is_foreign = key.namespace != client.namespace
        return key != API_SERVER, not client.depends_on(key), is_foreign, bool(key.host), key

    usable = (
        service
        for service in services
        if not (service.external_name or service.has_generated_host or service.proxy)
        and not is_for_peers(service)
        and (client.has_identity or not service.needs_identity)
    )
    return sorted(usable, key=rank)


def uses_cluster_dns(spec: Json) -> bool:
    """Return whether a pod has its own IP address and uses the DNS server of its cluster."""
    policy = str(spec.get("dnsPolicy") or "ClusterFirst")
    return policy.startswith("ClusterFirst") and not spec.get("hostNetwork")


def set_dns_server(
    spec: Json, address: str, namespace: str, domain: str, node_domains: Iterable[str]
) -> None:
    """Give a delegate the resolver configuration of a kubelet, but with another DNS server.

    The target's DNS server is not listed as a second server. Some resolvers query all servers at
    once, and could then get the address of the target's Service of the same name.

    Args:
        spec: The spec to change.
        address: The IP address of the DNS server.
        namespace: The namespace of the pod.
        domain: The cluster domain of the target.
        node_domains: The search domains of the target's nodes.
    """
    declared = get_dict(spec, "dnsConfig")
    servers = [address, *cast(list[str], declared.get("nameservers") or ())]
    searches = [f"{namespace}.svc.{domain}", f"svc.{domain}", domain, *node_domains]
    searches += cast(list[str], declared.get("searches") or ())
    options: list[Json] = [{"name": "ndots", "value": "5"}, *get_list(declared, "options")]
    spec["dnsPolicy"] = "None"
    spec["dnsConfig"] = {
        "nameservers": [*dict.fromkeys(servers)][:_MAX_NAME_SERVERS],
        "searches": [*dict.fromkeys(searches)][:_MAX_SEARCH_DOMAINS],
        "options": [*{option.get("name"): option for option in options}.values()],
    }


def add_host_aliases(
    spec: Json, namespace: str, addresses: Mapping[ServiceName, str], domain: str
) -> None:
    """Add host aliases for all usual names of these Services to the spec of a delegate.

    Args:
        spec: The spec to change.
        namespace: The namespace of the pod.
        addresses: The cluster IP of each Service's alias.
        domain: The cluster domain of the source.
    """
    declared = get_list(spec, "hostAliases")
    # A local pod resolves its own host name and its declared aliases before any Service name. The
    # delegate therefore gets no Service alias for those names.
    taken = {"localhost", spec.get("hostname"), spec.get("hostnameOverride")}
    taken.update(name for item in declared for name in cast(list[str], item.get("hostnames") or []))
    added: list[Json] = []
    for key, address in addresses.items():
        short = [key.short] if key.namespace == namespace else []
        names = [*short, str(key), f"{key}.svc", f"{key}.svc.{domain}"]
        if free := [name for name in names if name not in taken]:
            added.append({"ip": address, "hostnames": free})
            taken.update(free)
    if added:
        spec["hostAliases"] = [*declared, *added]


def build_service_variables(service: OpenService, address: str) -> dict[str, str]:
    """Return the variables that a kubelet sets for a Service (`envvars.FromServices`)."""
    has_cluster_ip = service.cluster_ip and not service.is_headless
    if not (has_cluster_ip and service.ports) or is_reserved_service_name(service.key.name):
        return {}
    prefix = _make_variable_name(service.key.name)
    variables = {
        f"{prefix}_SERVICE_HOST": address,
        f"{prefix}_SERVICE_PORT": str(service.ports[0].port),
    }
    host = f"[{address}]" if ":" in address else address
    for port in service.ports:
        if port.name:
            variables[f"{prefix}_SERVICE_PORT_{_make_variable_name(port.name)}"] = str(port.port)
        protocol = (port.protocol or "TCP").lower()
        url, link = (
            f"{protocol}://{host}:{port.port}",
            f"{prefix}_PORT_{port.port}_{protocol.upper()}",
        )
        variables.setdefault(f"{prefix}_PORT", url)
        variables |= {
            link: url,
            f"{link}_PROTO": protocol,
            f"{link}_PORT": str(port.port),
            f"{link}_ADDR": address,
        }
    return variables


class EnvSource(NamedTuple):
    """An entry of a container's `envFrom`. `kind` is `ConfigMap` or `Secret`."""

    kind: str
    name: str
    prefix: str


def list_env_sources(container: Json) -> Iterator[EnvSource]:
    """Yield the ConfigMaps and Secrets from which a container takes all keys as variables."""
    for item in get_list(container, "envFrom"):
        for kind, field in (("ConfigMap", "configMapRef"), ("Secret", "secretRef")):
            if isinstance(reference := item.get(field), dict):
                yield EnvSource(kind, str(reference.get("name")), str(item.get("prefix") or ""))


def add_service_variables(
    spec: Json, variables: Mapping[str, str], data_keys: Mapping[EnvSource, Collection[str]]
) -> None:
    """Add the variables of Services to each container of a delegate.

    As with a kubelet, a container's own variables take precedence, and can refer to the variables
    of Services with `$(NAME)`.

    Args:
        spec: The spec to change.
        variables: The variables of the Services.
        data_keys: The keys of each ConfigMap and Secret in `envFrom`. An entry of `env` would
            override such a key, so the key's variable is not added.
    """
    for container in list_containers(spec):
        declared = get_list(container, "env")
        taken = {item.get("name") for item in declared}
        for source in list_env_sources(container):
            taken.update(source.prefix + key for key in data_keys.get(source, ()))
        added = [
            {"name": name, "value": value} for name, value in variables.items() if name not in taken
        ]
        if added:
            container["env"] = [*added, *declared]


def _make_variable_name(name: str) -> str:
    return name.upper().replace("-", "_")
