"""The registration of the webhooks with an API server.

Kubernetes calls the webhooks only in namespaces that opted in: for new pods with the annotation,
new copies of proxies, changes of a proxy's spec, updates that overwrite what mcs added to a pod,
newly elected workloads, evictions, and results of delegates. So no other pod depends on mcs, and
neither does a status or the removal of a deleted pod's finalizer.

API servers show webhooks no credentials. So the registered paths end in a random word
(``/evict/3f9c…``), which only API servers and readers of the registration know, and agents answer
on no other path.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Mapping
from typing import Final, cast
from urllib.parse import urlsplit

import msgspec

from mcs.kubernetes.admission.fallback_policy import depends_on_cluster_labels
from mcs.kubernetes.admission.gate_policies import drops_gate_or_finalizer
from mcs.kubernetes.admission.hints import GROUPS, resembles
from mcs.kubernetes.admission.policies import (
    API,
    OPTED_IN,
    annotation_changed,
    elected,
    gated,
    has_annotation,
    literal,
    named,
    proxy_marks,
    rule,
)
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.objects.results import INSTANCE, INSTANCE_LABEL, TASK_RESULTS
from mcs.kubernetes.pods.cluster_labels import CLUSTER_LABEL
from mcs.names import Keys

WEBHOOK: Final = "mcs-elected-pods"
PATH: Final = "/mutate"
EVICTION_PATH: Final = "/evict"
RESULTS_PATH: Final = "/results"
WORKLOADS_PATH: Final = "/workloads"
HINTS_PATH: Final = "/hints"
WORKLOADS: Final = ("deployments", "replicasets", "statefulsets")
TIMEOUT_S: Final = 10
HINT_S: Final = 2  # a warning is not worth more
AWAY_S: Final = 3  # then a pod that may run here does so without mcs
ANSWERS: Final = {"mcs/webhook-paths": "as-registered"}
"""Annotation of the agents in a Deployment: older ones know the paths without a word only."""

_HOME: Final = re.compile(r"in \['', '([^']+)'\]")
_OF_DELEGATE: Final = f"object.metadata.?labels['{INSTANCE_LABEL}'].orValue('') == '{INSTANCE}'"


class Url(msgspec.Struct, frozen=True):
    """The webhook outside the cluster: ``https://host:port``, without a path."""

    url: str


class Service(msgspec.Struct, frozen=True, kw_only=True):
    """The webhook behind a Service of the cluster."""

    namespace: str
    name: str
    port: int = 443

    @property
    def hosts(self) -> tuple[str, ...]:
        """DNS names that the API server may use."""
        name = f"{self.name}.{self.namespace}.svc"
        return (name, f"{name}.cluster.local", f"{self.name}.{self.namespace}")


def webhook_configuration(
    at: Url | Service,
    ca_bundle: bytes,
    keys: Keys,
    *,
    source: bool = True,
    target: bool = True,
    home: str = "",
    word: str = "",
) -> Json:
    """The MutatingWebhookConfiguration of a cluster with these roles; ``ca_bundle``: all trusted
    authorities, as PEM. ``home``: the cluster's name, if elected pods run in it while no agent
    answers. ``word``: what all paths end in.

    If no agent answers, other elected pods are refused, delegates are evicted without their source,
    and those that write results try again.
    """
    end = f"/{word}" if word else ""
    workloads: Json = {
        **_webhook("workloads", at, ca_bundle, keys, WORKLOADS_PATH + end),
        "rules": [rule(["CREATE", "UPDATE"], WORKLOADS, group="apps")],
        "matchConditions": named({"newly-elected": _newly_elected(keys)}),
    }
    hints: Json = {
        **_webhook("hints", at, ca_bundle, keys, HINTS_PATH + end),
        "rules": [
            rule(["CREATE", "UPDATE"], ["pods", "replicationcontrollers"]),
            rule(["CREATE", "UPDATE"], ["*"]) | {"apiGroups": [*GROUPS], "apiVersions": ["*"]},
        ],
        "matchConditions": named({"nearly-right": resembles(keys)}),
        "timeoutSeconds": HINT_S,
    }
    evicted: Json = {
        **_webhook("eviction", at, ca_bundle, keys, EVICTION_PATH + end),
        "rules": [rule(["CREATE"], ["pods/eviction"])],
        "sideEffects": "NoneOnDryRun",
    }
    results: Json = {
        **_webhook("results", at, ca_bundle, keys, RESULTS_PATH + end),
        "rules": [
            rule(["CREATE"], [TASK_RESULTS.plural], group=TASK_RESULTS.group)
            | {"apiVersions": ["*"]}
        ],
        "matchConditions": named({"of-a-delegate": _OF_DELEGATE}),
        "failurePolicy": "Fail",
    }
    return {
        "apiVersion": API,
        "kind": "MutatingWebhookConfiguration",
        "metadata": {"name": WEBHOOK},
        "webhooks": [
            *(_elections(at, ca_bundle, keys, home, PATH + end) if source else []),
            *([workloads, hints, _restoring(at, ca_bundle, keys, PATH + end)] if source else []),
            *([evicted, results] if target else []),
        ],
    }


def _elections(at: Url | Service, ca_bundle: bytes, keys: Keys, home: str, path: str) -> list[Json]:
    """The webhooks of elected pods: of all, or of those that cannot run ``home`` and the others."""
    required: Json = {
        **_webhook("proxypod", at, ca_bundle, keys, path),
        "rules": [rule(["CREATE", "UPDATE"], ["pods"])],
        "matchConditions": named({"elected": _elected(keys)}),
        "failurePolicy": "Fail",
        "reinvocationPolicy": "IfNeeded",
    }
    if not home:
        return [required]
    stays = _stays(home, keys)
    elsewhere = {
        "elected": _elected(keys),
        "runs-elsewhere": f"request.operation != 'CREATE' || !({stays})",
    }
    staying = {
        **required,
        **_webhook("here", at, ca_bundle, keys, path),
        "rules": [rule(["CREATE"], ["pods"])],
        "matchConditions": named({"may-run-here": stays}),
        "failurePolicy": "Ignore",
        "reinvocationPolicy": "IfNeeded",
        "timeoutSeconds": AWAY_S,
    }
    return [{**required, "matchConditions": named(elsewhere)}, staying]


def _restoring(at: Url | Service, ca_bundle: bytes, keys: Keys, path: str) -> Json:
    """Build the webhook that restores the gate, the finalizer and the annotations of mcs.

    If no agent answers, the admission policies refuse the update and explain what to do. Delegates
    are excluded, because the agent itself writes their annotations.
    """
    return {
        **_webhook("restore", at, ca_bundle, keys, path),
        "rules": [rule(["UPDATE"], ["pods"])],
        "objectSelector": {
            "matchExpressions": [{"key": keys.proxy_uid, "operator": "DoesNotExist"}]
        },
        "matchConditions": named({"drops-marks": _drops_marks(keys)}),
        "timeoutSeconds": AWAY_S,
    }


def _webhook(name: str, at: Url | Service, ca_bundle: bytes, keys: Keys, path: str) -> Json:
    """The fields that most webhooks share; without an answer, the API server goes on."""
    client: Json = {"caBundle": base64.b64encode(ca_bundle).decode()}
    match at:
        case Url(url=url):
            client["url"] = url.rstrip("/") + path
        case Service(namespace=namespace, name=service, port=port):
            client["service"] = {
                "namespace": namespace,
                "name": service,
                "port": port,
                "path": path,
            }
    return {
        "name": f"{name}.{keys.domain}",
        "clientConfig": client,
        "namespaceSelector": OPTED_IN,
        "objectSelector": {},
        "matchPolicy": "Equivalent",
        "timeoutSeconds": TIMEOUT_S,
        "failurePolicy": "Ignore",
        "reinvocationPolicy": "Never",
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }


def registered_paths(registered: Mapping[str, object]) -> frozenset[str]:
    """The paths on which API servers call the webhooks."""
    hooks = cast(list[Json], registered.get("webhooks") or [])
    clients = [cast(Json, each.get("clientConfig") or {}) for each in hooks]
    return frozenset(
        str(cast(Json, each["service"]).get("path", ""))
        if each.get("service")
        else urlsplit(str(each.get("url", ""))).path
        for each in clients
    )


def registered_word(registered: Mapping[str, object]) -> str:
    """The word that all registered paths end in; empty if there is none."""
    words = {path[1:].partition("/")[2] for path in registered_paths(registered)}
    return words.pop() if len(words) == 1 else ""


def registered_home(registered: Mapping[str, object]) -> str:
    """The cluster whose pods run in it while no agent answers; empty if they are refused."""
    found = _HOME.search(msgspec.json.encode(registered.get("webhooks")).decode())
    return found[1] if found else ""


def drift(wanted: Mapping[str, object], actual: Mapping[str, object]) -> Json | None:
    """The merge patch that restores a registered object's top-level fields; None: nothing differs.

    Fields that others add (labels, the API server's defaults) stay. Lists are replaced.
    """
    patch = {
        key: value
        for key, value in wanted.items()
        if key not in {"apiVersion", "kind", "metadata"} and not _holds(actual.get(key), value)
    }
    return patch or None


def _holds(actual: object, wanted: object) -> bool:
    if isinstance(wanted, Mapping):
        if not isinstance(actual, Mapping):
            return not wanted and actual is None
        return all(_holds(actual.get(key), value) for key, value in wanted.items())
    if isinstance(wanted, list):
        found = cast(list[object], actual) if isinstance(actual, list) else []
        return len(found) == len(wanted) and all(map(_holds, found, wanted))
    return actual == wanted


def _elected(keys: Keys) -> str:
    """Matches new elected pods and copies of proxies, and changes of a proxy's spec or creator.

    For a gated pod, only a change of the creator matches. ``_restoring`` protects the gate.
    """
    changed = " || ".join(map(annotation_changed, keys.creators()))
    now, before, waits = proxy_marks("object"), proxy_marks("oldObject"), gated("oldObject")
    asks = f"({elected('object.metadata', keys)}) || {gated('object')} || ({now})"
    return (
        f"request.operation == 'CREATE' ? {asks} "
        f": ({waits} ? ({changed}) "
        f": (({now}) || ({before})) && (object.spec != oldObject.spec || {changed}))"
    )


def _drops_marks(keys: Keys) -> str:
    """Return a CEL expression that matches updates that overwrite what mcs added to a pod."""
    drops_placement = (
        f"{has_annotation('oldObject', keys.placement)} && "
        f"!{has_annotation('object', keys.placement)}"
    )
    changes_creator = " || ".join(map(annotation_changed, keys.creators()))
    return f"{changes_creator} || ({drops_placement}) || ({drops_gate_or_finalizer(keys)})"


def _stays(home: str, keys: Keys) -> str:
    """Matches new elected pods that may run in this cluster, without copies of proxies.

    The cluster's name is the only cluster label that is known here. ``fallback_policy`` checks the
    other labels.
    """
    asks = elected("object.metadata", keys)
    pinned = f"object.metadata.?annotations[?{literal(keys.clustername)}].orValue('').trim()"
    copied = f"{gated('object')} || ({proxy_marks('object')})"
    has_rule = depends_on_cluster_labels(literal(f",{CLUSTER_LABEL}={home},"))
    # ``registered_home`` finds the cluster's name in this expression.
    return f"{asks} && {pinned} in ['', {literal(home)}] && !({copied}) && !({has_rule})"


def _newly_elected(keys: Keys) -> str:
    """Matches workloads of users whose pods are elected from now on."""

    def template_elected(place: str) -> str:
        return f"({elected(f'{place}.spec.template.metadata', keys)})"

    return (
        f"{template_elected('object')} && !has(object.metadata.ownerReferences) && "
        f"(request.operation == 'CREATE' || !{template_elected('oldObject')})"
    )
