"""The identity of a remote pod: its ServiceAccount, and the tokens that prove it.

If the source lends the pod's ServiceAccount, the target's kubelet must not issue the pod's tokens.
The delegate instead reads the source's tokens and CA certificate from a Secret, at the paths that
the pod expects. The source and the target derive the keys of that Secret from the same pod spec.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple, cast

from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.objects.dependencies import DEFAULT_ACCOUNT
from mcs.names import Keys

TARGET_IDENTITY: Final = "target"
"""The value of the identity annotation with which a pod declines its source's ServiceAccount."""

TOKEN_PATH: Final = "/var/run/secrets/kubernetes.io/serviceaccount"  # noqa: S105 # a well-known path
ROOT_CA: Final = "kube-root-ca.crt"
"""The ConfigMap in which every namespace has the CA certificate of its API server."""
CA_KEY: Final = "ca.crt"
MAX_TOKEN_LIFETIME_S: Final = 3600
"""The longest lifetime of a lent token.

Pods ask for 3607 seconds by default. An API server extends exactly that value to a year.
"""
API_SERVER_HOST: Final = "kubernetes.default.svc"
"""The name under which a delegate reaches its source's API server, whose certificate has it."""

_TARGET_AUDIENCES: Final = frozenset({"istio-ca", "identity.l5d.io", "pods.eks.amazonaws.com"})
"""The audiences that run in the target and accept only its tokens: Istio, Linkerd and EKS."""
_TARGET_VOLUMES: Final = frozenset({"istio-token", "linkerd-identity-token"})
"""The token volumes of service meshes, whose audience an administrator can change."""
_CONTAINERS: Final = ("containers", "initContainers")
_API_SERVER_VARIABLES: Final = {
    "KUBERNETES_SERVICE_HOST": API_SERVER_HOST,
    "KUBERNETES_SERVICE_PORT": "443",
    "KUBERNETES_SERVICE_PORT_HTTPS": "443",
    "KUBERNETES_PORT": f"tcp://{API_SERVER_HOST}:443",
    "KUBERNETES_PORT_443_TCP": f"tcp://{API_SERVER_HOST}:443",
    "KUBERNETES_PORT_443_TCP_PROTO": "tcp",
    "KUBERNETES_PORT_443_TCP_PORT": "443",
    "KUBERNETES_PORT_443_TCP_ADDR": API_SERVER_HOST,
}


class ProjectedToken(NamedTuple):
    """A token that a pod projects. An empty `audience` stands for the API server."""

    audience: str
    lifetime_s: int


def wants_target_identity(pod: Pod, keys: Keys) -> bool:
    """Return whether a pod wants the target's ServiceAccount even if the source lends its own."""
    return (pod.metadata.annotations or {}).get(keys.identity_annotation) == TARGET_IDENTITY


def get_account_name(spec: Json) -> str:
    """Return the name of the ServiceAccount in a pod spec."""
    # `serviceAccount` is a deprecated alias that the API server still accepts.
    return str(spec.get("serviceAccountName") or spec.get("serviceAccount") or DEFAULT_ACCOUNT)


def make_token_secret_name(placement: str) -> str:
    """Return the name of the Secret that holds the tokens of a placement's delegate.

    Every Secret name in the manifest of a remote pod is replaced by the name of a copy, which ends
    with a hyphen and a digest. This name ends differently, so no remote pod can refer to it.
    """
    return f"mcs-{hashlib.sha256(placement.encode()).hexdigest()[:32]}.tokens"


def list_lent_tokens(spec: Json) -> dict[str, ProjectedToken]:
    """Return the tokens that the source issues for a pod, by their key in the delegate's Secret.

    Volumes with the same audience share one token, which has the shortest of their lifetimes.
    """
    tokens: dict[str, ProjectedToken] = {}
    for volume in get_list(replace_token_secrets(spec), "volumes"):
        for source in _list_sources(volume):
            if _is_lent_token(volume, source):
                audience = _get_audience(source)
                asked_s = get_dict(source, "serviceAccountToken").get("expirationSeconds")
                lifetime_s = min(cast(int, asked_s or MAX_TOKEN_LIFETIME_S), MAX_TOKEN_LIFETIME_S)
                token, key = ProjectedToken(audience, lifetime_s), _make_token_key(audience)
                tokens[key] = min(token, tokens.get(key, token))
    return tokens


def replace_token_secrets(spec: Json) -> Json:
    """Return a pod spec with the usual token volume in place of a Secret at the token's path.

    Such a Secret holds a token that never expires, and that must not leave its cluster.
    """
    mounted = {
        mount.get("name")
        for container in _list_containers(spec)
        for mount in get_list(container, "volumeMounts")
        if str(mount.get("mountPath", "")).rstrip("/") == TOKEN_PATH
    }
    if not mounted:
        return spec
    volumes = [
        _build_usual_token_volume(volume.get("name"))
        if "secret" in volume and volume.get("name") in mounted
        else volume
        for volume in get_list(spec, "volumes")
    ]
    return {**spec, "volumes": volumes}


def use_source_identity(spec: Json, secret: str) -> bool:
    """Change a delegate's spec in place, so that its containers use their source's identity.

    Args:
        spec: The spec, whose other references already name the copies of their objects.
        secret: The name of the Secret with the source's tokens and CA certificate.

    Returns:
        Whether any volume refers to that Secret.
    """
    account = get_account_name(spec)
    spec.pop("serviceAccountName", None)
    spec.pop("serviceAccount", None)
    spec["automountServiceAccountToken"] = False
    volumes = get_list(spec, "volumes")
    redirected = [_redirect_volume(volume, secret) for volume in volumes]
    with_target_token = {
        volume.get("name")
        for volume in volumes
        if any("serviceAccountToken" in source for source in _list_sources(volume))
    }
    for container in _list_containers(spec):
        variables = list(get_list(container, "env"))
        # A mesh's proxy announces its account together with the target's token, and both must
        # match. It therefore keeps reading the delegate's own account.
        mounts = get_list(container, "volumeMounts")
        if not any(mount.get("name") in with_target_token for mount in mounts):
            variables = [_resolve_account_name(variable, account) for variable in variables]
        declared = {variable.get("name") for variable in variables}
        # These variables come first, so that the pod's own variables can refer to them.
        container["env"] = [
            *(
                {"name": n, "value": v}
                for n, v in _API_SERVER_VARIABLES.items()
                if n not in declared
            ),
            *variables,
        ]
    return any(redirected)


def _redirect_volume(volume: Json, secret: str) -> bool:
    """Make a volume read the source's tokens and CA from `secret`, and return whether it does."""
    if get_dict(volume, "configMap").get("name") == ROOT_CA:
        config_map = cast(Json, volume.pop("configMap"))
        del config_map["name"]
        volume["secret"] = {**config_map, "secretName": secret, "items": _get_ca_items(config_map)}
        return True
    is_redirected = False
    for source in _list_sources(volume):
        items: Sequence[Json]
        if _is_lent_token(volume, source):
            key = _make_token_key(_get_audience(source))
            items = [{"key": key, "path": cast(Json, source.pop("serviceAccountToken"))["path"]}]
        elif get_dict(source, "configMap").get("name") == ROOT_CA:
            items = _get_ca_items(cast(Json, source.pop("configMap")))
        else:
            continue
        source["secret"], is_redirected = {"name": secret, "items": items}, True
    return is_redirected


def _get_ca_items(config_map: Json) -> Sequence[Json]:
    """Return the files that a reference to the root CA mounts, which must include no token."""
    items = [item for item in get_list(config_map, "items") if item.get("key") == CA_KEY]
    return items or [{"key": CA_KEY, "path": CA_KEY}]


def _resolve_account_name(variable: Json, account: str) -> Json:
    path = get_dict(get_dict(variable, "valueFrom"), "fieldRef").get("fieldPath")
    if path != "spec.serviceAccountName":
        return variable
    return {"name": variable.get("name"), "value": account}


def _build_usual_token_volume(name: object) -> Json:
    namespace = {"path": "namespace", "fieldRef": {"fieldPath": "metadata.namespace"}}
    sources = [
        {"serviceAccountToken": {"path": "token"}},
        {"configMap": {"name": ROOT_CA}},
        {"downwardAPI": {"items": [namespace]}},
    ]
    return {"name": name, "projected": {"sources": sources}}


def _is_lent_token(volume: Json, source: Json) -> bool:
    return (
        "serviceAccountToken" in source
        and volume.get("name") not in _TARGET_VOLUMES
        and _get_audience(source) not in _TARGET_AUDIENCES
    )


def _get_audience(source: Json) -> str:
    return str(get_dict(source, "serviceAccountToken").get("audience") or "")


def _make_token_key(audience: str) -> str:
    """Return the Secret key of an audience's token. An audience itself is not a valid key."""
    return f"token-{hashlib.sha256(audience.encode()).hexdigest()[:16]}" if audience else "token"


def _list_sources(volume: Json) -> Sequence[Json]:
    return get_list(get_dict(volume, "projected"), "sources")


def _list_containers(spec: Json) -> Iterator[Json]:
    return (container for kind in _CONTAINERS for container in get_list(spec, kind))
