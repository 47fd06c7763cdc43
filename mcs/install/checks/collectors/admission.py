"""Reads the registration of the webhooks, and tries what happens to new pods, without any."""

from __future__ import annotations

import asyncio
import base64
import binascii
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final, cast

from mcs.deployment.permissions import WEBHOOK_SECRET
from mcs.deployment.workloads import RESTRICTED_CONTAINER_CONTEXT, RESTRICTED_POD_CONTEXT
from mcs.errors import ClusterError, Forbidden, Invalid, NotFound
from mcs.install.checks.cluster_facts import Refusal, Webhook
from mcs.kubernetes.admission.registration import WEBHOOK, build_drift_patch
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import CA, CERTIFICATE, PODS, SECRETS, WEBHOOKS, Pod
from mcs.kubernetes.objects.gateway_slices import ENDPOINT_SLICES, SERVICE_NAME_LABEL
from mcs.kubernetes.ownership import is_proxy
from mcs.names import NO_CLUSTER, Keys
from mcs.ports import Cluster

MAX_TRIED: Final = 20  # namespaces
_SIZES: Final = (("1m", "1Mi"), None, ("100m", "128Mi"))
"""Requests of the pods that are tried: few, as a quota may be nearly used up; none; and usual ones,
as a LimitRange may have a minimum.
"""
_NO_DRY_RUN: Final = "does not support dry run"  # in API servers' message about a webhook


async def registration(cluster: Cluster) -> Json | None:
    """The registered webhooks; None: there are none."""
    try:
        return await cluster.read(WEBHOOKS, WEBHOOK)
    except NotFound:
        return None


def domain_of(registered: Json | None) -> str:
    """The domain of the annotations for which webhooks are registered; empty without any."""
    hooks = _hooks(registered)
    return str(hooks[0].get("name", "")).partition(".")[2] if hooks else ""


async def webhook(
    cluster: Cluster,
    registered: Json,
    wanted: Sequence[Json],
    namespace: str,
    days_left: Callable[[bytes], float],
) -> Webhook:
    """How the webhooks are registered. ``wanted``: the objects of `mcs manifests agent`;
    ``get_days_until_expiry``: until a certificate (PEM) expires.
    """
    hooks = _hooks(registered)
    clients = [cast(Json, each.get("clientConfig") or {}) for each in hooks]
    service = cast(dict[str, str], next((c["service"] for c in clients if c.get("service")), {}))
    data, endpoints = await asyncio.gather(
        _certificate(cluster, namespace), _endpoints(cluster, service)
    )
    bundles = [_decoded(each.get("caBundle")) for each in clients]
    authority = data.get(CA, b"")
    return Webhook(
        differs=build_drift_patch(_rules(wanted), registered) is not None,
        trusted=all(bundle and authority in bundle for bundle in bundles),
        days=days_left(data[CERTIFICATE]) if data.get(CERTIFICATE) else None,
        service=service.get("name", ""),
        endpoints=endpoints,
    )


def _hooks(registered: Json | None) -> list[Json]:
    return cast(list[Json], (registered or {}).get("webhooks") or [])


def _rules(wanted: Sequence[Json]) -> Json:
    """The registration without the address of the webhook, which is the user's."""
    (made,) = (each for each in wanted if each["kind"] == WEBHOOKS.name)
    hooks = [
        {key: value for key, value in each.items() if key != "clientConfig"}
        for each in _hooks(made)
    ]
    return {"webhooks": hooks}


async def _certificate(cluster: Cluster, namespace: str) -> dict[str, bytes]:
    """The Secret that agents serve with; empty if we may not read it."""
    try:
        secret = await cluster.get(SECRETS, WEBHOOK_SECRET, namespace=namespace)
    except (NotFound, Forbidden):
        return {}
    return {key: _decoded(value) for key, value in (secret.data or {}).items()}


async def _endpoints(cluster: Cluster, service: dict[str, str]) -> int:
    if not service:
        return 0
    label = f"{SERVICE_NAME_LABEL}={service['name']}"
    slices = await cluster.list(ENDPOINT_SLICES, namespace=service["namespace"], labels=label)
    endpoints = [each for item in slices.items for each in item.endpoints or ()]
    return sum(each.conditions.ready is not False for each in endpoints)


def _decoded(value: object) -> bytes:
    try:
        return base64.b64decode(str(value or ""), validate=True)
    except binascii.Error:
        return b""


async def refusals(cluster: Cluster, namespaces: Iterable[str]) -> dict[str, Refusal]:
    """Why each namespace would refuse a small pod, by dry runs."""
    names = sorted(namespaces)[:MAX_TRIED]
    answers = await asyncio.gather(*(_refusal(cluster, name) for name in names))
    return {name: why for name, why in zip(names, answers, strict=True) if why}


async def _refusal(cluster: Cluster, namespace: str) -> Refusal | None:
    try:
        await _create(cluster, namespace)
    except ClusterError as error:
        if _NO_DRY_RUN in error.message:
            return None
        return Refusal(error.message, some=isinstance(error, Forbidden | Invalid))
    return None


async def election(cluster: Cluster, namespace: str, keys: Keys) -> str:
    """Why an elected pod would not become a proxy in ``namespace``, by dry runs; empty, too, if the
    namespace takes no pod at the moment.

    The pod names no cluster that exists: one that may run here does so while the webhook is away.
    """
    try:
        made = await _create(cluster, namespace, {keys.elect: "", keys.clustername: NO_CLUSTER})
    except ClusterError as error:
        # API servers name the webhook that failed or refused; ours end in the domain.
        return error.message if f'.{keys.domain}"' in error.message else ""
    if is_proxy(made):
        return ""
    return "the webhook does not change it"


async def _create(
    cluster: Cluster, namespace: str, annotations: Mapping[str, str] | None = None
) -> Pod:
    """A pod that was not kept. Raises ClusterError: why one of usual size is refused, as others."""
    refused: ClusterError | None = None
    for size in _SIZES:
        try:
            manifest = _pod(size, annotations or {})
            return await cluster.create(PODS, manifest, namespace=namespace, dry_run=True)
        except (Forbidden, Invalid) as error:
            refused = error
    assert refused is not None
    raise refused


def _pod(size: tuple[str, str] | None, annotations: Mapping[str, str]) -> Json:
    """A pod that a strict namespace accepts, too."""
    requests = dict(zip(("cpu", "memory"), size, strict=True)) if size else {}
    container: Json = {
        "name": "main",
        "image": "registry.k8s.io/pause:3.10",
        "resources": {"requests": requests, "limits": requests},
        "securityContext": RESTRICTED_CONTAINER_CONTEXT | RESTRICTED_POD_CONTEXT,
    }
    return {
        "metadata": {"generateName": "mcs-check-", "annotations": dict(annotations)},
        "spec": {"containers": [container]},
    }
