"""The Namespace, ServiceAccount, Deployment, Service and ServiceMonitor of an mcs process."""

from __future__ import annotations

from typing import Final, cast

import msgspec

from mcs.kubernetes.json_data import Json
from mcs.kubernetes.nodes.virtual_nodes import KUBELET_PORT
from mcs.names import DEFAULT_DOMAIN

METRICS_PORT: Final = 9090
_CREDENTIALS_DIR: Final = "/etc/mcs/nats"
# These commands connect only to NATS, so their pods need no service account token.
_NATS_ONLY_COMMANDS: Final = {"scheduler", "query-server", "ui"}
PRIORITY_CLASS: Final = "system-cluster-critical"
"""The PriorityClass of mcs, which must keep running when workloads fill the cluster.

mcs defines no class of its own, because users could use that class to bypass the cluster's
restrictions on the built-in class.
"""
POD_PLACEMENT: Final[Json] = {
    "nodeSelector": {"kubernetes.io/os": "linux"},
    "priorityClassName": PRIORITY_CLASS,
}
"""The fields of a pod spec that determine where the components of mcs run."""
# There is no `runAsUser`, because OpenShift accepts only the IDs that it allocates to a namespace.
# On other platforms, the image sets the user.
RESTRICTED_POD_CONTEXT: Final[Json] = {
    "runAsNonRoot": True,
    "seccompProfile": {"type": "RuntimeDefault"},
}
"""The pod security context that the Pod Security level `restricted` requires."""
RESTRICTED_CONTAINER_CONTEXT: Final[Json] = {
    "allowPrivilegeEscalation": False,
    "capabilities": {"drop": ["ALL"]},
}
"""The container security context that the Pod Security level `restricted` requires."""
# The API server keeps calling the webhook of a terminating agent until kube-proxy has updated its
# rules, and refuses an elected pod if that call fails.
_WAIT_FOR_ENDPOINT_REMOVAL: Final = {"preStop": {"sleep": {"seconds": 5}}}
_POD_IP_VARIABLE: Final[Json] = {
    "name": "MCS_NODE_ADDRESS",
    "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}},
}


class DeploymentSettings(msgspec.Struct, frozen=True, kw_only=True):
    """The options of `mcs manifests` that apply to the Deployment of every mcs process.

    Attributes:
        image: The container image of mcs.
        namespace: The namespace in which the process runs.
        nats: The URL of NATS.
        nats_secret: The name of the Secret with the NATS credentials: `ca.crt`, `tls.crt` and
            `tls.key`.
        proxy_secret: The name of a Secret with `HTTPS_PROXY` and `NO_PROXY`, if any.
        replicas: The number of pods.
        domain: The domain of the mcs annotations and labels.
        service_monitor: Whether to add a ServiceMonitor for the Prometheus Operator.
        foreign_egress_policy: Whether to omit the NetworkPolicy rules that allow all egress,
            because the administrator's own policies allow the necessary connections.
        variables: Further environment variables, by the command that gets them, such as `agent`.
    """

    image: str
    namespace: str
    nats: str
    nats_secret: str = ""
    proxy_secret: str = ""
    replicas: int = 2
    domain: str = DEFAULT_DOMAIN
    service_monitor: bool = False
    foreign_egress_policy: bool = False
    variables: dict[str, dict[str, str]] = {}


def build_namespace_and_account(namespace: str, name: str) -> list[Json]:
    """Build a Namespace with the Pod Security level `restricted`, and a ServiceAccount in it."""
    return [build_restricted_namespace(namespace), build_service_account(namespace, name)]


def build_restricted_namespace(name: str) -> Json:
    """Build a Namespace with the Pod Security level `restricted`."""
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}}


def build_service_account(namespace: str, name: str) -> Json:
    """Build a ServiceAccount manifest."""
    metadata = {"name": name, "namespace": namespace}
    return {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata}


def build_deployment(
    name: str,
    settings: DeploymentSettings,
    command: str,
    environment: dict[str, str],
    webhook_port: int | None,
) -> Json:
    """Build the Deployment that runs `mcs COMMAND` with the given environment variables."""
    mounted = _build_volumes(settings)
    spec: Json = {
        "serviceAccountName": name,
        "automountServiceAccountToken": command not in _NATS_ONLY_COMMANDS,
        "securityContext": RESTRICTED_POD_CONTEXT,
        **POD_PLACEMENT,
        "terminationGracePeriodSeconds": 30,
        "containers": [
            _build_container(settings, command, environment, webhook_port)
            | {"volumeMounts": [mount for _, mount in mounted]}
        ],
        "volumes": [volume for volume, _ in mounted],
    }
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {
            "name": name,
            "namespace": settings.namespace,
            "labels": build_app_labels(name),
        },
        "spec": {
            "replicas": settings.replicas,
            "selector": {"matchLabels": build_app_labels(name)},
            "template": {"metadata": {"labels": build_app_labels(name)}, "spec": spec},
        },
    }


def _build_container(
    settings: DeploymentSettings,
    command: str,
    environment: dict[str, str],
    webhook_port: int | None,
) -> Json:
    ports: list[Json] = [{"name": "metrics", "containerPort": METRICS_PORT}]
    if webhook_port is not None:
        ports.append({"name": "webhook", "containerPort": webhook_port})
    if command == "agent":
        ports.append({"name": "kubelet", "containerPort": KUBELET_PORT})
    variables = {
        **environment,
        **({"MCS_NATS": settings.nats} if settings.nats else {}),
        "MCS_METRICS_PORT": str(METRICS_PORT),
        "MCS_LOG_FORMAT": "json",
    }
    if settings.nats_secret:
        variables["MCS_NATS_DIR"] = _CREDENTIALS_DIR
    if command not in _NATS_ONLY_COMMANDS and settings.domain != DEFAULT_DOMAIN:
        variables["MCS_DOMAIN"] = settings.domain
    proxy = {"secretRef": {"name": settings.proxy_secret}}
    return {
        "name": command,
        "image": settings.image,
        "args": [command],
        "env": [
            *({"name": key, "value": value} for key, value in variables.items()),
            *([_POD_IP_VARIABLE] if command == "agent" else []),
            *(
                {"name": key, "value": value}
                for key, value in settings.variables.get(command, {}).items()
            ),
        ],
        **({"envFrom": [proxy]} if settings.proxy_secret and settings.nats else {}),
        "ports": ports,
        **({"lifecycle": _WAIT_FOR_ENDPOINT_REMOVAL} if command == "agent" else {}),
        # On a busy node, for example after a reboot, the process can take minutes to start and
        # seconds to respond to a probe.
        "startupProbe": _build_probe("/healthz", every_s=1, failures=180),
        "livenessProbe": _build_probe("/healthz", every_s=10, failures=6),
        "readinessProbe": _build_probe("/readyz", every_s=5, failures=3),
        # These resources suffice for thousands of pods. There is no CPU limit, because a throttled
        # webhook would delay all pods.
        "resources": {
            "requests": {"cpu": "100m", "memory": "128Mi"},
            # The web UI and the query server keep past states. An agent keeps every finished pod,
            # and Kubernetes retains up to 12,500 of those.
            "limits": {"memory": "1Gi" if command in {"agent", "query-server", "ui"} else "512Mi"},
        },
        "securityContext": RESTRICTED_CONTAINER_CONTEXT | {"readOnlyRootFilesystem": True},
    }


def _build_volumes(settings: DeploymentSettings) -> list[tuple[Json, Json]]:
    """Return the volumes of a pod as pairs of volume and volume mount."""
    memory = {"medium": "Memory", "sizeLimit": "16Mi"}
    volumes: list[tuple[Json, Json]] = [
        # The agent must write the webhook certificate to a file, because OpenSSL loads certificates
        # only from files. The root file system is read-only, so mount a writable volume at /tmp.
        ({"name": "tmp", "emptyDir": memory}, {"name": "tmp", "mountPath": "/tmp"})  # noqa: S108 (a private volume)
    ]
    if settings.nats_secret:
        secret = {"secretName": settings.nats_secret}
        mount: Json = {"name": "nats", "mountPath": _CREDENTIALS_DIR, "readOnly": True}
        volumes.append(({"name": "nats", "secret": secret}, mount))
    return volumes


def _build_probe(path: str, *, every_s: int, failures: int) -> Json:
    return {
        "httpGet": {"path": path, "port": "metrics"},
        "periodSeconds": every_s,
        # A busy scheduler responds only between two cycles. With a timeout below the period, every
        # probe could miss those moments.
        "timeoutSeconds": max(5, every_s),
        "failureThreshold": failures,
    }


def build_service(name: str, namespace: str, ports: dict[str, tuple[int, int]]) -> Json:
    """Build a Service. `ports` maps each port name to its Service port and container port."""
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": name, "namespace": namespace, "labels": build_app_labels(name)},
        "spec": {
            "selector": build_app_labels(name),
            "ports": [
                {"name": port, "port": service_port, "targetPort": container_port}
                for port, (service_port, container_port) in ports.items()
            ],
        },
    }


def build_service_monitor_objects(name: str, settings: DeploymentSettings) -> list[Json]:
    """Build a ServiceMonitor and its Service, or nothing if the settings disable monitoring."""
    if not settings.service_monitor:
        return []
    metrics = f"{name}-metrics"
    metrics_service = build_service(
        metrics, settings.namespace, {"metrics": (METRICS_PORT, METRICS_PORT)}
    )
    # The selector differs from that of the process's main Service, because AKS Automatic refuses
    # two Services with equal selectors.
    cast(Json, metrics_service["spec"])["selector"] = {"app.kubernetes.io/name": name}
    monitor: Json = {
        "apiVersion": "monitoring.coreos.com/v1",
        "kind": "ServiceMonitor",
        "metadata": {
            "name": name,
            "namespace": settings.namespace,
            "labels": build_app_labels(name),
        },
        "spec": {
            "selector": {"matchLabels": build_app_labels(metrics)},
            "endpoints": [{"port": "metrics", "interval": "15s"}],
        },
    }
    return [metrics_service, monitor]


def build_app_labels(name: str) -> dict[str, str]:
    """Return the standard labels for the objects of the mcs process `name`."""
    return {"app.kubernetes.io/name": name, "app.kubernetes.io/part-of": "mcs"}
