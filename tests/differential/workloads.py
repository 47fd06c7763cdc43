"""Builds the manifests of a case's workload, which differ only in the annotations of mcs."""

from mcs.kubernetes.cluster_labels import CLUSTER_NAME_LABEL
from mcs.names import Keys

KEYS = Keys()
NAME = "workload"
LATE_NAME = "late"
APP_LABELS = {"app": NAME}
CASE_KEY = "example.com/case"
"""The key of the node label and the taint that reserve nodes for one namespace."""
DEDICATED_KEY = "example.com/dedicated"
SSD_LABELS = {"example.com/disk": "ssd"}
GATE_PREFIX = "example.com/"
HOST_PORT = {"containerPort": 80, "hostPort": 8080}
TOPOLOGY_KEYS = {
    "host": "kubernetes.io/hostname",
    "zone": "topology.kubernetes.io/zone",
    "region": "topology.kubernetes.io/region",
}
HARDENED = {
    "runAsNonRoot": True,
    "allowPrivilegeEscalation": False,
    "capabilities": {"drop": ["ALL"]},
    "seccompProfile": {"type": "RuntimeDefault"},
}
_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
_COLLECTIONS = {
    "Pod": "/api/v1/namespaces/{}/pods",
    "Job": "/apis/batch/v1/namespaces/{}/jobs",
    "Deployment": "/apis/apps/v1/namespaces/{}/deployments",
}


def format_collection_path(kind, namespace):
    return _COLLECTIONS[kind].format(namespace)


def format_class_name(clusters):
    """Return the name of the RuntimeClass, PriorityClass or scheduler that these clusters have."""
    return "-".join(("in", *clusters))


def build_workload(variant):
    """Return the Pod, Job or Deployment of a variant."""
    workload, template = variant.case.workload, _build_template(variant)
    if workload.kind == "Pod":
        return build_pod(variant)
    replicas = workload.replicas
    if workload.kind == "Job":
        retries = 20 if workload.may_restart else 0
        spec = {"parallelism": replicas, "completions": replicas, "backoffLimit": retries}
    else:
        spec = {"replicas": replicas, "selector": {"matchLabels": APP_LABELS}}
    return {"metadata": {"name": NAME}, "spec": {**spec, "template": template}}


def build_pod(variant):
    """Return a pod with the template of a variant's workload."""
    template = _build_template(variant)
    return {**template, "metadata": {**template["metadata"], "name": NAME}}


def build_case_toleration(namespace):
    return {"key": CASE_KEY, "value": namespace, "effect": "NoSchedule"}


def _build_template(variant):
    workload, annotations = variant.case.workload, {}
    if workload.exit_code is not None:
        annotations |= {"kwok.mcs/exit-code": str(workload.exit_code), "kwok.mcs/run-for": "1s"}
    if variant.is_elected:
        annotations[KEYS.elect_annotation] = ""
        if workload.rule == "pin":
            annotations[KEYS.clustername_annotation] = workload.rule_clusters[0]
        if size := {"gang": workload.replicas, "one": 1}.get(workload.group):
            annotations |= {KEYS.group_annotation: NAME, KEYS.group_size_annotation: str(size)}
    labels = APP_LABELS | ({"team": "research"} if workload.has_team_label else {})
    if (workload.group, workload.kind) == ("inferred", "Deployment"):
        labels["dask.org/cluster-name"] = NAME
    return {
        "metadata": {"labels": labels, "annotations": annotations},
        "spec": _build_spec(workload, variant.namespace),
    }


def _build_spec(workload, namespace):
    spec = {
        "containers": [_build_container(workload)],
        "restartPolicy": "Always" if workload.kind == "Deployment" else "Never",
        "terminationGracePeriodSeconds": 0,
        "nodeSelector": {CASE_KEY: namespace} | (SSD_LABELS if workload.ssd == "selector" else {}),
        "tolerations": [build_case_toleration(namespace)],
    }
    if workload.group == "inferred":
        spec["subdomain"] = NAME
    if workload.tolerates_dedicated:
        spec["tolerations"].append({"key": DEDICATED_KEY, "operator": "Exists"})
    if affinity := _build_affinity(workload):
        spec["affinity"] = affinity
    if workload.spread:
        term = _build_pod_term(workload.spread, APP_LABELS)
        spec["topologySpreadConstraints"] = [
            {**term, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}
        ]
    if workload.gate:
        spec["schedulingGates"] = [{"name": GATE_PREFIX + workload.gate}]
    classes = {
        "runtimeClassName": workload.runtime_class,
        "priorityClassName": workload.priority_class,
        "schedulerName": workload.scheduler,
    }
    return spec | {key: format_class_name(names) for key, names in classes.items() if names}


def _build_container(workload):
    resources = {"requests": {"cpu": "1"}} if workload.has_requests else {}
    if workload.resource:
        resources["limits"] = {f"example.com/{workload.resource}": "1"}
    container = {"name": "main", "image": "busybox", "resources": resources}
    if workload.has_host_port:
        container["ports"] = [HOST_PORT]
    if workload.is_hardened:
        container["securityContext"] = HARDENED
    if workload.has_config_map:
        container["envFrom"] = [{"configMapRef": {"name": NAME}}]
    if workload.late_object:
        reference = "secretRef" if workload.late_object == "secrets" else "configMapRef"
        container.setdefault("envFrom", []).append({reference: {"name": LATE_NAME}})
    return container


def _build_affinity(workload):
    affinity, node_affinity, required = {}, {}, []
    clusters = {"key": CLUSTER_NAME_LABEL, "values": list(workload.rule_clusters)}
    if workload.ssd == "affinity":
        required += [{"key": k, "operator": "In", "values": [v]} for k, v in SSD_LABELS.items()]
    if workload.rule in {"In", "NotIn"}:
        required.append({**clusters, "operator": workload.rule})
    if required:
        node_affinity[_REQUIRED] = {"nodeSelectorTerms": [{"matchExpressions": required}]}
    if workload.rule == "prefer":
        node_affinity["preferredDuringSchedulingIgnoredDuringExecution"] = [
            {"weight": 100, "preference": {"matchExpressions": [{**clusters, "operator": "In"}]}}
        ]
    if node_affinity:
        affinity["nodeAffinity"] = node_affinity
    if workload.affinity:
        term = _build_pod_term(workload.affinity, {"friend": "true"})
        affinity["podAffinity"] = {_REQUIRED: [term]}
    if workload.anti_affinity:
        labels = {"rival": "true"} if workload.anti_affinity == "rival" else APP_LABELS
        affinity["podAntiAffinity"] = {_REQUIRED: [_build_pod_term("host", labels)]}
    return affinity


def _build_pod_term(topology, labels):
    return {"topologyKey": TOPOLOGY_KEYS[topology], "labelSelector": {"matchLabels": labels}}
