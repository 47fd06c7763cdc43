"""Builds the delegate: the user's pod, as it is created in the target cluster.

What ties the pod to its source cluster is left out: its owner (the garbage collector would delete
the delegate), and its priority, overhead and service-account token (the target's admission plugins
set their own and reject others).

It keeps its labels, but for those that only controllers of its own cluster read (see
``home_keys``). The executor replaces its controller by one of the target, so that no other adopts
it (see ``delegate_sets``). In its own cluster a pod runs itself, unless it was admitted to run
elsewhere only.
"""

from __future__ import annotations

import hashlib
import re
from functools import lru_cache
from typing import Final, NamedTuple, cast

import msgspec

from mcs.errors import BadManifest
from mcs.kubernetes.json_data import Json, child, items
from mcs.kubernetes.kinds import LAST_APPLIED
from mcs.kubernetes.objects.copies import encoded, with_copies
from mcs.kubernetes.objects.results import in_foreign_cluster
from mcs.kubernetes.pods import tolerations
from mcs.kubernetes.pods.home_keys import stays_home
from mcs.kubernetes.pods.mirror_record import delegate_record
from mcs.kubernetes.pods.own_fields import (
    SPARKS_PROPERTIES,
    name_sparks_driver,
    read_proxys_fields,
)
from mcs.kubernetes.pods.own_labels import state_label_keys
from mcs.names import Keys, PodKey

TOKEN_PATH: Final = "/var/run/secrets/kubernetes.io/serviceaccount"  # noqa: S105 # a well-known path
CONTAINERS: Final = ("containers", "initContainers", "ephemeralContainers")

_DROPPED: Final = (
    "nodeName",
    "priority",
    "preemptionPolicy",
    "overhead",
    "schedulingGroup",  # names an object of the source's API server; see ``pod_groups``
    "workloadRef",
    "schedulingGates",  # open by now, or the proxy would not have been placed
    "ephemeralContainers",  # cannot be created with a pod
)
_TOKEN_VOLUME: Final = "kube-api-access-"  # noqa: S105 # a prefix of names
_MAX_HOST_NAME: Final = 63
_HASH: Final = 10
_DIGEST_BYTES: Final = 16
_UNREADABLE: Final = (
    *(msgspec.DecodeError, RecursionError),
    *(AttributeError, KeyError, TypeError, ValueError),
)
_SUBDOMAIN: Final = re.compile(r"[a-z0-9][-a-z0-9.]*\Z")


class _Mount(msgspec.Struct, rename="camel"):
    name: str | None = None
    mount_path: str | None = None


class _Container(msgspec.Struct, rename="camel"):
    volume_mounts: list[_Mount] | None = None


class _Volume(msgspec.Struct):
    name: str | None = None


class _Spec(msgspec.Struct, rename="camel"):
    tolerations: list[dict[str, object]] | None = None
    volumes: list[_Volume] | None = None
    containers: list[_Container] | None = None
    init_containers: list[_Container] | None = None


class _Metadata(msgspec.Struct, rename="camel"):
    labels: dict[str, str] | None = None
    annotations: dict[str, str] | None = None
    owner_references: list[dict[str, object]] | None = None


class _Shape(msgspec.Struct):
    """Checks that the fields read below have the types that Kubernetes gives them."""

    metadata: _Metadata | None = None
    spec: _Spec | None = None


def delegate_manifest(
    manifest: str,
    *,
    keys: Keys,
    source: str,
    target: str,
    pod: PodKey,
    uid: str,
    attempt: int,
    name: str,
) -> Json:
    """The delegate ``name`` in cluster ``target``, of proxy ``pod`` (with ``uid``) in ``source``.

    ``manifest``: the user's pod (see ``user_pod``).

    Raises:
        BadManifest: it cannot be read.
    """
    try:
        written = msgspec.json.decode(manifest, type=Json)
        msgspec.convert(written, _Shape)
        metadata = child(written, "metadata")
        labels = cast(dict[str, str], child(metadata, "labels"))
        spec = _spec(child(written, "spec"))
        _name_host(spec, pod.name)
        if '"labelSelector"' in manifest:
            state_label_keys(spec, labels)
        if SPARKS_PROPERTIES in manifest:
            name_sparks_driver(spec, name)
        needed = read_proxys_fields(spec, labels, keys) if '"fieldPath"' in manifest else {}
    except _UNREADABLE as error:
        raise BadManifest(f"unreadable manifest: {error}") from error
    own = _own(keys)
    spec, copied = with_copies(spec, source) if target != source else (spec, ())
    made: Json = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": name,
            "namespace": pod.namespace,
            "labels": {
                **{key: labels[key] for key in sorted(labels) if not stays_home(key)},
                own.uid: uid,
                own.attempt: str(attempt),
                own.source: source,
            },
            "annotations": {
                **_annotations(cast(dict[str, str], child(metadata, "annotations")), keys),
                own.namespace: pod.namespace,
                own.name: pod.name,
                **needed,
                **({keys.copies: encoded(copied)} if copied else {}),
            },
            **_owners(metadata, elsewhere=target != source),
        },
        "spec": spec,
    }
    made = made if target == source else in_foreign_cluster(made)
    return _marked(made, "" if "status" in written else manifest_digest(manifest), keys)


def _marked(delegate: Json, digest: str, keys: Keys) -> Json:
    """The delegate with notes on what was copied, and on the user's pod that it equals. Without a
    ``digest`` it does not yet, as conditions can only be set after the creation.
    """
    marks = {
        keys.mirrored: delegate_record(delegate, keys),
        **({keys.updated: digest} if digest else {}),
    }
    cast(Json, cast(Json, delegate["metadata"])["annotations"]).update(marks)
    return delegate


def manifest_digest(manifest: str) -> str:
    """The digest of a user's pod, which identifies it in the log."""
    return hashlib.blake2b(manifest.encode(), digest_size=_DIGEST_BYTES).hexdigest()


class _Own(NamedTuple):
    """The keys of mcs on every delegate."""

    uid: str
    attempt: str
    source: str
    namespace: str
    name: str


@lru_cache(maxsize=1)
def _own(keys: Keys) -> _Own:
    return _Own(keys.proxy_uid, keys.attempt, keys.source, keys.proxy_namespace, keys.proxy_name)


def _annotations(annotations: dict[str, str], keys: Keys) -> dict[str, str]:
    """The pod's annotations without what kubectl last applied and what stays at home, and of mcs
    only the creator's.
    """
    return {
        key: annotations[key]
        for key in sorted(annotations)
        if (not keys.ours(key) or key in keys.creators())
        and key != LAST_APPLIED
        and not stays_home(key)
    }


def _owners(metadata: Json, *, elsewhere: bool) -> Json:
    """The controller in the source, of which the executor makes one in the target."""
    owners = items(metadata, "ownerReferences")
    return {"ownerReferences": owners} if owners and elsewhere else {}


def _name_host(spec: Json, pod: str) -> None:
    """State the host name that a kubelet would give the proxy (GeneratePodHostNameAndDomain)."""
    if any(spec.get(field) for field in ("hostname", "hostnameOverride", "hostNetwork")):
        return
    name = pod[:_MAX_HOST_NAME].rstrip("-.")
    if "." not in name:
        spec["hostname"] = name
    elif not spec.get("setHostnameAsFQDN"):
        spec["hostnameOverride"] = name  # from Kubernetes 1.35; ``hostname`` takes no dots


def _spec(written: Json) -> Json:
    spec = {key: value for key, value in written.items() if key not in _DROPPED}
    stated = cast(list[Json], spec.get("tolerations") or [])
    kept = [item for item in stated if not tolerations.is_default(item)]
    if len(kept) != len(stated):
        _set(spec, "tolerations", kept)
    tokens = _token_volumes(written)
    if tokens:
        volumes = cast(list[Json], written.get("volumes") or [])
        _set(spec, "volumes", [item for item in volumes if item.get("name") not in tokens])
        for kind in CONTAINERS:
            if kind in spec:
                spec[kind] = [_without(container, tokens) for container in items(written, kind)]
    return spec


def _token_volumes(spec: Json) -> set[object]:
    """Names of the volumes with the source's service-account token, as admission adds them.

    A volume of another type at the same path hides the token on purpose, and stays.
    """
    volumes = items(spec, "volumes")
    if not volumes:
        return set()
    mounted = {
        mount.get("name")
        for kind in CONTAINERS
        for container in items(spec, kind)
        for mount in items(container, "volumeMounts")
        if str(mount.get("mountPath", "")).rstrip("/") == TOKEN_PATH
    }
    return {
        volume.get("name")
        for volume in volumes
        if ("projected" in volume and str(volume.get("name", "")).startswith(_TOKEN_VOLUME))
        or (("projected" in volume or "secret" in volume) and volume.get("name") in mounted)
    }


def _without(container: Json, volumes: set[object]) -> Json:
    mounts = items(container, "volumeMounts")
    kept = [mount for mount in mounts if mount.get("name") not in volumes]
    if len(kept) == len(mounts):
        return container
    copy = dict(container)
    _set(copy, "volumeMounts", kept)
    return copy


def _set(place: Json, key: str, items: list[Json]) -> None:
    """Store ``items`` under ``key``; without items remove the key, as the API server does."""
    if items:
        place[key] = items
    else:
        place.pop(key, None)
