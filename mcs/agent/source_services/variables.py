"""The variables of a source's Services in the containers of a delegate."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from mcs.agent.copies.messages import map_concurrently
from mcs.errors import NotFound
from mcs.kubernetes.json_data import Json, get_dict
from mcs.kubernetes.objects.copies import COPY_KINDS_BY_NAME
from mcs.networking.open_services import OpenService, ServiceName
from mcs.networking.source_services import (
    EnvSource,
    add_service_variables,
    build_service_variables,
    list_containers,
    list_env_sources,
)
from mcs.ports import Cluster


async def add_variables(
    cluster: Cluster,
    namespace: str,
    spec: Json,
    services: Collection[OpenService],
    addresses: Mapping[ServiceName, str],
) -> None:
    """Add the variables of the Services in a delegate's namespace that have an address.

    Raises:
        ClusterError: A ConfigMap or Secret of the delegate cannot be read.
    """
    variables: dict[str, str] = {}
    for service in services if spec.get("enableServiceLinks") is not False else ():
        if service.key.namespace == namespace and service.key in addresses:
            variables |= build_service_variables(service, addresses[service.key])
    if not variables:
        return

    async def read_keys(item: EnvSource) -> Collection[str]:
        kind = COPY_KINDS_BY_NAME[item.kind]
        try:
            content = await cluster.read(kind, item.name, namespace=namespace)
        except NotFound:
            return ()
        return list(get_dict(content, "data"))

    sources = sorted({item for each in list_containers(spec) for item in list_env_sources(each)})
    keys = await map_concurrently(read_keys, sources)
    add_service_variables(spec, variables, dict(zip(sources, keys, strict=True)))
