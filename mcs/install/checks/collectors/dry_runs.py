"""Creates the objects of mcs as dry runs, to find the admission policies that reject them."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Awaitable, Iterator, Sequence
from functools import partial
from typing import Final

from mcs.deployment.kinds import get_kind_of_manifest
from mcs.deployment.workloads import build_app_labels
from mcs.errors import AlreadyExists, ClusterError, Forbidden, Invalid, NotFound
from mcs.install.checks.cluster_facts import ClusterFacts, RefusedObject
from mcs.install.checks.collectors.admission import (
    MAX_TESTED_NAMESPACES,
    NO_DRY_RUN,
    dry_run_test_pod,
)
from mcs.install.checks.platform_facts import PlatformFacts
from mcs.kubernetes.json_data import Json, get_dict
from mcs.kubernetes.kinds import NODES, PODS, SERVICES
from mcs.kubernetes.nodes.virtual_nodes import build_node_manifest
from mcs.kubernetes.pods.delegate import build_delegate_manifest
from mcs.names import ALIAS_PORTS, RELAY_APP, Keys, PodKey, format_stand_in_namespace
from mcs.networking.alias_services import build_alias_manifest, choose_selector_labels
from mcs.networking.open_services import ServiceName
from mcs.networking.stand_ins import StandInRoute, build_stand_in_manifest
from mcs.ports import Cluster
from mcs.settings import RELAY, SOURCE, TARGET

_NAME: Final = "mcs-check"
_UID: Final = "00000000-0000-0000-0000-000000000000"
_SUBSTITUTE_NAMESPACE: Final = "default"


async def find_refused_agent_objects(
    agent: Cluster, facts: ClusterFacts, stand_in_image: str
) -> tuple[RefusedObject, ...]:
    """Create the agent's objects as dry runs, and return the refusals.

    Depending on the cluster's roles, the objects are a virtual node, a stand-in pod, an alias
    Service and delegates.

    `agent` must impersonate the agent, because many policies depend on the user.
    """
    platform = facts.platform_facts
    requests = dict(_list_source_requests(agent, platform, stand_in_image))
    if TARGET in platform.roles:
        convert = partial(_convert_to_delegate, platform.keys)
        for name in platform.list_enabled_namespaces()[:MAX_TESTED_NAMESPACES]:
            # Another check reports the namespaces that reject even an ordinary pod.
            if name not in facts.refusals:
                request = dry_run_test_pod(agent, PODS, name, partial(convert, name))
                requests[f"delegates in namespace {name}"] = request
    if {TARGET, RELAY} <= {*platform.roles}:
        # This is the selector that the agent uses if a policy refuses duplicate selectors.
        ports = {443: ALIAS_PORTS[-1]}
        selector = build_app_labels(RELAY_APP) | choose_selector_labels(ports)
        alias = build_alias_manifest(
            _NAME, ServiceName(_NAME, _NAME), ports, selector, platform.keys
        )
        requests[f"alias Services in namespace {platform.namespace}"] = agent.create(
            SERVICES, alias, namespace=platform.namespace, dry_run=True
        )
    errors = await asyncio.gather(*map(_catch_refusal, requests.values()))
    return tuple(
        RefusedObject(subject, error.message)
        for subject, error in zip(requests, errors, strict=True)
        if error is not None
    )


def _list_source_requests(
    agent: Cluster, facts: PlatformFacts, image: str
) -> Iterator[tuple[str, Awaitable[object]]]:
    if SOURCE not in facts.roles:
        return
    node = build_node_manifest("check", facts.keys, platform=facts.platform)
    yield "virtual nodes", agent.create(NODES, node, dry_run=True)
    namespace = facts.namespaces.get(format_stand_in_namespace(facts.namespace))
    if RELAY in facts.roles and namespace is not None:
        pod = build_stand_in_manifest(
            _NAME,
            _UID,
            StandInRoute(target=_NAME, namespace=_NAME, name=_NAME),
            facts.keys,
            image=image,
            mcs_namespace=facts.namespace,
            namespace_uid=namespace.uid,
        )
        request = agent.create(PODS, pod, namespace=namespace.name, dry_run=True)
        yield f"stand-in pods in namespace {namespace.name}", request


def _convert_to_delegate(keys: Keys, namespace: str, pod: Json) -> Json:
    return build_delegate_manifest(
        json.dumps(pod),
        keys=keys,
        source=_NAME,
        target="",
        pod=PodKey(namespace, _NAME),
        uid=_UID,
        attempt=1,
        name=_NAME,
    )


async def find_refused_installation_objects(
    cluster: Cluster, objects: Sequence[Json], facts: PlatformFacts
) -> tuple[RefusedObject, ...]:
    """Create an installation's objects as dry runs, and return the refusals.

    The dry runs cover the new cluster-scoped objects, the Deployments and their pods.
    """
    results = await asyncio.gather(
        *(
            _try_deployment(cluster, manifest, facts)
            if manifest["kind"] == "Deployment"
            else _try_cluster_scoped_object(cluster, manifest)
            for manifest in objects
        )
    )
    return tuple(each for each in results if each is not None)


async def _try_cluster_scoped_object(cluster: Cluster, manifest: Json) -> RefusedObject | None:
    kind, name = get_kind_of_manifest(manifest), str(get_dict(manifest, "metadata")["name"])
    if kind.namespaced or not isinstance(await _catch_refusal(cluster.get(kind, name)), NotFound):
        return None
    error = await _catch_refusal(cluster.create(kind, manifest, dry_run=True))
    if error is None:
        return None
    # A rejected binding is inconclusive, because its role or policy may not exist yet.
    is_certain = isinstance(error, Forbidden | Invalid) and not kind.name.endswith("Binding")
    return RefusedObject(f"{kind.name} {name}", error.message, is_certain)


async def _try_deployment(
    cluster: Cluster, manifest: Json, facts: PlatformFacts
) -> RefusedObject | None:
    metadata = get_dict(manifest, "metadata")
    name, namespace = str(metadata["name"]), str(metadata["namespace"])
    # A dry run needs an existing namespace.
    if namespace not in facts.namespaces:
        namespace = _SUBSTITUTE_NAMESPACE
    template = get_dict(get_dict(manifest, "spec"), "template")
    # The ServiceAccount, and the quota that permits the PriorityClass, may not exist yet.
    omitted = ("serviceAccountName", "serviceAccount", "priorityClassName")
    pod: Json = {
        "metadata": get_dict(template, "metadata") | {"generateName": f"{name}-"},
        "spec": {k: v for k, v in get_dict(template, "spec").items() if k not in omitted},
    }
    deployment = manifest | {"metadata": metadata | {"namespace": namespace}}
    for kind, body in ((get_kind_of_manifest(manifest), deployment), (PODS, pod)):
        error = await _catch_refusal(cluster.create(kind, body, namespace=namespace, dry_run=True))
        # Ignore a quota error if the dry run used a different namespace than mcs will use.
        if error and not (namespace != metadata["namespace"] and " quota" in error.message):
            return RefusedObject(f"{kind.name} {name} in namespace {namespace}", error.message)
    return None


async def _catch_refusal(request: Awaitable[object]) -> ClusterError | None:
    """Await a dry-run request, and return its error, or None if the object was accepted.

    The result is also None if the object already exists, or if a webhook does not support dry runs.
    """
    try:
        await request
    except AlreadyExists:
        # The API server finds a name conflict only after admission has accepted the object.
        return None
    except ClusterError as error:
        return None if NO_DRY_RUN in error.message else error
    return None
