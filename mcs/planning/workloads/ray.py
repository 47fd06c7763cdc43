"""The pods that the objects of KubeRay create.

Sources in ray-operator/controllers/ray of KubeRay 1.6 and its main branch:
`GetWorkerGroupDesiredReplicas` in utils/util.go, `DefaultHeadPodTemplate` and
`DefaultWorkerPodTemplate` in common/pod.go, common/job.go and rayjob_controller.go.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from mcs.kubernetes.json_data import Json, get_list
from mcs.kubernetes.objects.dependencies import SERVICE_ACCOUNT
from mcs.planning.workloads.containers import add_default_port, append_to_spec, update_spec
from mcs.planning.workloads.lifecycle import has_finished, is_suspended
from mcs.planning.workloads.manifest_objects import MAX_COUNT, Fields, ManifestObject
from mcs.planning.workloads.native import SCHEDULE_NOTE, build_job_template
from mcs.planning.workloads.pod_schema import get_pod_template
from mcs.planning.workloads.rules import RuleContext, RuleTable
from mcs.planning.workloads.templates import PodTemplate, build_owner_reference, build_template
from mcs.planning.workloads.volume_claims import create_claim_volume

_CLUSTER_FIELDS: Final = """authOptions autoscalerOptions enableInTreeAutoscaling
    gcsFaultToleranceOptions headGroupSpec headServiceAnnotations historyServerOptions managedBy
    networkPolicy rayVersion suspend tlsOptions upgradeStrategy workerGroupSpecs"""
_HEAD_FIELDS: Final = """enableIngress headService ingressOptions labels rayStartParams replicas
    resources serviceType template"""
_WORKER_FIELDS: Final = """groupName idleTimeoutSeconds labels maxReplicas minReplicas numOfHosts
    priority rayStartParams replicas resources scaleStrategy suspend template"""
_JOB_FIELDS: Final = """activeDeadlineSeconds backoffLimit clusterSelector deletionStrategy
    entrypoint entrypointNumCpus entrypointNumGpus entrypointResources jobId managedBy metadata
    preRunningDeadlineSeconds rayClusterSpec runtimeEnvYAML shutdownAfterJobFinishes submissionMode
    submitterConfig submitterPodTemplate suspend ttlSecondsAfterFinished"""
_SERVICE_FIELDS: Final = """deploymentUnhealthySecondThreshold excludeHeadPodFromServeSvc managedBy
    rayClusterConfig rayClusterDeletionDelaySeconds serveConfigV2 serveService
    serviceUnhealthySecondThreshold suspend upgradeStrategy"""
_SUBMISSION_MODES: Final = ("K8sJobMode", "HTTPMode", "InteractiveMode", "SidecarMode")
_METRICS_PORT: Final = 8080

_AUTOSCALER_RESOURCES: Final[Json] = {"limits": {"cpu": "500m", "memory": "512Mi"}}
_COLLECTOR_RESOURCES: Final[Json] = {
    "requests": {"cpu": "50m", "memory": "64Mi"},
    "limits": {"cpu": "200m", "memory": "256Mi"},
}
_WAIT_FOR_HEAD: Final[Json] = {
    "name": "wait-gcs-ready",
    "resources": {"limits": {"cpu": "200m", "memory": "256Mi"}},
}
_SUBMITTER: Final[Json] = {
    "name": "ray-job-submitter",
    "resources": {
        "requests": {"cpu": "500m", "memory": "200Mi"},
        "limits": {"cpu": "1", "memory": "1Gi"},
    },
}


class _RayCluster:
    """A Ray cluster that an object in the manifest declares or creates."""

    def __init__(self, item: ManifestObject, spec: Fields, context: RuleContext) -> None:
        context.report_unknown_fields(spec, _CLUSTER_FIELDS)
        self._item, self._spec, self._context = item, spec, context
        # KubeRay gives the cluster of a RayJob or a RayService a name with a random suffix. The
        # object's position in the manifest replaces that suffix here.
        is_declared = item.kind == "RayCluster"
        self.name = item.unique_name if is_declared else f"{item.unique_name[:47]}-x{item.position}"

    def build_templates(self) -> list[PodTemplate]:
        """Return the head, followed by each worker group."""
        groups = self._spec.list_objects("workerGroupSpecs")
        return [self._build_head(), *map(self._build_workers, groups)]

    def _build_head(self) -> PodTemplate:
        group = self._spec.get_object("headGroupSpec", required=True)
        self._context.report_unknown_fields(group, _HEAD_FIELDS)
        head = self._build_group(group, 1, "head", "headgroup")
        if self._spec.get_flag("enableInTreeAutoscaling"):
            self._context.notes.append(
                "the Ray autoscaler can change the number of workers, and mcs checks the initial "
                "workers"
            )
            options = self._spec.get_object("autoscalerOptions")
            sidecar = _build_sidecar("autoscaler", options, _AUTOSCALER_RESOURCES)
            head = append_to_spec(head, "containers", sidecar)
            if not head.spec.get("serviceAccountName"):
                self._context.create_object(SERVICE_ACCOUNT, self.name)
                head = update_spec(head, serviceAccountName=self.name)
        fault_tolerance = self._spec.get_object("gcsFaultToleranceOptions")
        if fault_tolerance.get_text("backend") == "rocksdb":
            storage = fault_tolerance.get_object("storage")
            if name := storage.get_text("claimName"):
                volume: Json = {"name": "gcs", "persistentVolumeClaim": {"claimName": name}}
            else:
                claim: Json = {
                    "storageClassName": storage.data.get("storageClassName"),
                    "resources": {"requests": {"storage": storage.data.get("size") or "1Gi"}},
                }
                volume = create_claim_volume("gcs", f"{self.name}-gcs-pvc", claim, self._context)
            head = append_to_spec(head, "volumes", volume)
        return head

    def _build_workers(self, group: Fields) -> PodTemplate:
        self._context.report_unknown_fields(group, _WORKER_FIELDS)
        lowest = group.get_count("minReplicas", 0)
        highest = group.get_count("maxReplicas", MAX_COUNT)
        if highest < lowest:
            raise group.build_error("maxReplicas", "is less than minReplicas: raise it")
        replicas = min(max(group.get_count("replicas", 0), lowest), highest)
        pods = 0 if group.get_flag("suspend") else replicas * group.get_count("numOfHosts", 1)
        workers = self._build_group(group, pods, "worker", group.get_text("groupName", "workers"))
        return append_to_spec(workers, "initContainers", _WAIT_FOR_HEAD)

    def _build_group(self, group: Fields, pods: int, node_type: str, name: str) -> PodTemplate:
        labels = {
            **group.get_texts("labels"),
            "ray.io/is-ray-node": "yes",
            "ray.io/cluster": self.name,
            "ray.io/node-type": node_type,
            "ray.io/group": name,
        }
        template = build_template(
            self._item,
            get_pod_template(group),
            pods,
            role=name if node_type == "worker" else node_type,
            labels=labels,
            owner=build_owner_reference(self._item, kind="RayCluster", name=self.name),
        )
        history = self._spec.get_object("historyServerOptions")
        if history.has("collectorOptions"):
            options = history.get_object("collectorOptions")
            sidecar = _build_sidecar("collector", options, _COLLECTOR_RESOURCES)
            template = append_to_spec(template, "containers", sidecar)
        return add_default_port(template, "", "metrics", _METRICS_PORT)


def _build_sidecar(name: str, options: Fields, default_resources: Json) -> Json:
    """Return a container that KubeRay adds. Declared resources replace the defaults as a whole."""
    declared = {
        key: options.data[key] for key in ("resources", "env", "envFrom") if options.has(key)
    }
    return {"name": name, "resources": default_resources, **declared}


def _expand_cluster(item: ManifestObject, context: RuleContext) -> Iterator[PodTemplate]:
    if not is_suspended(context.get_spec(item, _CLUSTER_FIELDS), context, queued=item):
        yield from _RayCluster(item, item.spec, context).build_templates()


def _expand_service(item: ManifestObject, context: RuleContext) -> Iterator[PodTemplate]:
    spec = context.get_spec(item, _SERVICE_FIELDS)
    cluster = spec.get_object("rayClusterConfig", required=True)
    if not any(is_suspended(each, context, queued=item) for each in (spec, cluster)):
        yield from _RayCluster(item, cluster, context).build_templates()


def _expand_job(item: ManifestObject, context: RuleContext) -> Iterator[PodTemplate]:
    spec = context.get_spec(item, _JOB_FIELDS)
    if not (has_finished(item, context) or is_suspended(spec, context, queued=item)):
        yield from _build_job(item, spec, context)


def _expand_cron_job(item: ManifestObject, context: RuleContext) -> Iterator[PodTemplate]:
    spec = context.get_spec(item, "jobTemplate schedule suspend timeZone")
    job = spec.get_object("jobTemplate", required=True)
    context.report_unknown_fields(job, _JOB_FIELDS)
    if not (is_suspended(spec, context) or is_suspended(job, context, queued=item)):
        context.notes.append(SCHEDULE_NOTE)
        yield from _build_job(item, job, context)


def _build_job(item: ManifestObject, spec: Fields, context: RuleContext) -> Iterator[PodTemplate]:
    """Yield the Ray cluster and the submitter of a RayJob, given the RayJob's spec."""
    mode = spec.get_choice("submissionMode", _SUBMISSION_MODES, "K8sJobMode")
    if selector := spec.get_texts("clusterSelector"):
        cluster_name = selector.get("ray.io/cluster", "")[:253]
        context.notes.append(f"it runs in the Ray cluster {cluster_name}, and adds no Ray workers")
    else:
        declared = spec.get_object("rayClusterSpec", required=True)
        if is_suspended(declared, context, queued=item):
            return
        cluster = _RayCluster(item, declared, context)
        cluster_name, (head, *workers) = cluster.name, cluster.build_templates()
        if mode == "SidecarMode":
            head = update_spec(
                append_to_spec(head, "containers", _SUBMITTER), restartPolicy="Never"
            )
        yield from (head, *workers)
    if mode == "K8sJobMode":
        yield _build_submitter(item, spec, cluster_name)


def _build_submitter(item: ManifestObject, spec: Fields, cluster_name: str) -> PodTemplate:
    declared = Fields({"spec": {"containers": [_SUBMITTER], "restartPolicy": "Never"}}, item.title)
    if spec.has("submitterPodTemplate"):
        declared = get_pod_template(spec, "submitterPodTemplate")
    submitter = build_job_template(item, declared, 1, name=item.unique_name, role="submitter")
    # mcs recognizes the submitter as a member of the Ray cluster by the address of the head.
    address = f"{cluster_name}-head-svc.{item.namespace}.svc.cluster.local:8265"
    first, *others = get_list(submitter.spec, "containers")
    env = [*get_list(first, "env"), {"name": "RAY_DASHBOARD_ADDRESS", "value": address}]
    return update_spec(submitter, containers=[{**first, "env": env}, *others])


RULES: Final[RuleTable] = {
    ("ray.io", "RayCluster"): _expand_cluster,
    ("ray.io", "RayCronJob"): _expand_cron_job,
    ("ray.io", "RayJob"): _expand_job,
    ("ray.io", "RayService"): _expand_service,
}
