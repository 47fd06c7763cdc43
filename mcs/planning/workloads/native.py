"""The pods that the workloads of Kubernetes itself create.

The sources are the controllers in pkg/controller of Kubernetes 1.36.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from mcs.errors import BadManifest
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.pods.proxy import remove_gate, restore_user_spec, tolerates_virtual_nodes
from mcs.names import Keys
from mcs.planning.workloads.autoscalers import count_replicas
from mcs.planning.workloads.containers import update_spec
from mcs.planning.workloads.lifecycle import has_finished, is_suspended
from mcs.planning.workloads.manifest_objects import OBJECT_FIELDS, Fields, ManifestObject
from mcs.planning.workloads.pod_schema import check_metadata, check_pod_spec, get_pod_template
from mcs.planning.workloads.rules import RuleContext, RuleTable, check_pod_count, create_no_pods
from mcs.planning.workloads.templates import (
    PodTemplate,
    PodVariant,
    build_owner_reference,
    build_template,
)
from mcs.planning.workloads.volume_claims import add_claims_of_pods

SCHEDULE_NOTE: Final = "it runs on a schedule, and mcs checks one run as if it started now"

_REPLICA_SET_FIELDS: Final = "minReadySeconds replicas selector template"
_DEPLOYMENT_FIELDS: Final = f"""{_REPLICA_SET_FIELDS} paused progressDeadlineSeconds
    revisionHistoryLimit strategy"""
_STATEFUL_SET_FIELDS: Final = f"""{_REPLICA_SET_FIELDS} ordinals podManagementPolicy serviceName
    persistentVolumeClaimRetentionPolicy revisionHistoryLimit updateStrategy volumeClaimTemplates"""
_DAEMON_SET_FIELDS: Final = "minReadySeconds revisionHistoryLimit selector template updateStrategy"
_JOB_FIELDS: Final = """activeDeadlineSeconds backoffLimit backoffLimitPerIndex completionMode
    completions managedBy manualSelector maxFailedIndexes parallelism podFailurePolicy
    podReplacementPolicy scheduling selector successPolicy suspend template
    ttlSecondsAfterFinished"""
_CRON_JOB_FIELDS: Final = """concurrencyPolicy failedJobsHistoryLimit jobTemplate schedule
    startingDeadlineSeconds successfulJobsHistoryLimit suspend timeZone"""


def get_job_spec(parent: Fields, key: str) -> Fields:
    """Return the spec in a required Job template, after refusing unknown fields."""
    template = parent.get_object(key, required=True)
    template.refuse_unknown_fields(("metadata", "spec"))
    spec = template.get_object("spec", required=True)
    spec.refuse_unknown_fields(_JOB_FIELDS.split())
    return spec


def count_job_pods(spec: Fields) -> int:
    """Return how many pods of a Job run at the same time, given the Job's spec."""
    parallelism = spec.get_count("parallelism", 1)
    return min(parallelism, spec.get_count("completions", parallelism))


def identify_job(workload: ManifestObject, name: str = "") -> PodVariant:
    """Return the labels and the owner of a Job's pods.

    Args:
        workload: The Job, or the object that creates the Job.
        name: The name of the Job, unless `workload` is the Job itself.
    """
    owner = build_owner_reference(workload, "batch/v1", "Job", name)
    values = {"job-name": name or workload.unique_name, "controller-uid": str(owner["uid"])}
    labels = values | {f"batch.kubernetes.io/{key}": value for key, value in values.items()}
    return PodVariant(labels, owner)


def build_job_template(
    workload: ManifestObject,
    template: Fields,
    pods: int,
    *,
    name: str = "",
    role: str = "",
    labels: Mapping[str, str] = {},
) -> PodTemplate:
    """Return the pods of one Job. See `identify_job` and `build_template` for the arguments."""
    job = identify_job(workload, name)
    return build_template(
        workload, template, pods, role=role, labels={**labels, **job.labels}, owner=job.owner
    )


def _get_spec(item: ManifestObject, known: str) -> Fields:
    """Return an object's spec, after refusing unknown fields in the object and in the spec."""
    item.refuse_unknown_fields(OBJECT_FIELDS)
    check_metadata(item)
    item.spec.refuse_unknown_fields(known.split())
    return item.spec


def _expand_pod(pod: ManifestObject, context: RuleContext) -> Iterator[PodTemplate]:
    pod.refuse_unknown_fields(OBJECT_FIELDS)
    check_metadata(pod)
    check_pod_spec(pod)
    if has_finished(pod, context):
        return
    template = build_template(pod, pod, 1)
    owners = [each.data for each in pod.metadata.list_objects("ownerReferences")]
    yield template._replace(
        metadata={**template.metadata, "ownerReferences": owners},
        spec=_restore_new_pod(pod, pod.metadata.get_texts("annotations")),
    )


def _restore_new_pod(pod: ManifestObject, annotations: Mapping[str, str]) -> Json:
    """Return an existing pod's spec without the changes that mcs and kube-scheduler made to it."""
    spec = remove_gate(pod.spec.data)
    if tolerates_virtual_nodes(spec):
        try:
            spec = restore_user_spec(spec, annotations.get(Keys().removed_fields_annotation, ""))
        except BadManifest as error:
            raise pod.build_error(
                "spec", f"is an incomplete copy of an elected pod ({error}): pass the original"
            ) from error
    if pod.metadata.has("uid"):
        spec.pop("nodeName", None)
    return spec


def _expand_replica_set(item: ManifestObject, context: RuleContext) -> Iterator[PodTemplate]:
    spec = _get_spec(item, _REPLICA_SET_FIELDS)
    yield build_template(item, get_pod_template(spec), count_replicas(item, context))


def _expand_deployment(item: ManifestObject, context: RuleContext) -> Iterator[PodTemplate]:
    spec = _get_spec(item, _DEPLOYMENT_FIELDS)
    if spec.get_flag("paused"):
        context.notes.append("it is paused, so it creates no pods from this template now")
        return
    yield build_template(
        item,
        get_pod_template(spec),
        count_replicas(item, context),
        # The real hash is unknown, but only its uniqueness matters to `matchLabelKeys`.
        labels={"pod-template-hash": item.uid},
        owner=build_owner_reference(item, "apps/v1", "ReplicaSet", item.unique_name),
    )


def _expand_stateful_set(item: ManifestObject, context: RuleContext) -> Iterator[PodTemplate]:
    spec = _get_spec(item, _STATEFUL_SET_FIELDS)
    replicas = count_replicas(item, context)
    check_pod_count(replicas)
    labels = {"controller-revision-hash": item.uid}
    template = build_template(item, get_pod_template(spec), replicas, labels=labels)
    if service := spec.get_text("serviceName"):
        template = update_spec(template, subdomain=service)
    first = spec.get_object("ordinals").get_count("start", 0)
    pod_names = [f"{item.unique_name}-{first + index}" for index in range(replicas)]
    yield add_claims_of_pods(template, spec, pod_names, context)


def _expand_daemon_set(item: ManifestObject, _context: RuleContext) -> Iterator[PodTemplate]:
    spec = _get_spec(item, _DAEMON_SET_FIELDS)
    yield build_template(item, get_pod_template(spec), 1)._replace(per_node=True)


def _expand_job(job: ManifestObject, context: RuleContext) -> Iterator[PodTemplate]:
    spec = _get_spec(job, _JOB_FIELDS)
    pods, template = count_job_pods(spec), get_pod_template(spec)
    if not (has_finished(job, context) or is_suspended(spec, context, queued=job)):
        yield build_job_template(job, template, pods)


def _expand_cron_job(item: ManifestObject, context: RuleContext) -> Iterator[PodTemplate]:
    spec = _get_spec(item, _CRON_JOB_FIELDS)
    job, declared = get_job_spec(spec, "jobTemplate"), spec.get_object("jobTemplate")
    pods, template = count_job_pods(job), get_pod_template(job)
    if not (is_suspended(spec, context) or is_suspended(job, context, queued=declared)):
        context.notes.append(SCHEDULE_NOTE)
        yield build_job_template(item, template, pods, name=f"{item.unique_name}-0")


RULES: Final[RuleTable] = {
    ("", "Pod"): _expand_pod,
    ("", "PodTemplate"): create_no_pods,
    ("", "ReplicationController"): _expand_replica_set,
    ("apps", "DaemonSet"): _expand_daemon_set,
    ("apps", "Deployment"): _expand_deployment,
    ("apps", "ReplicaSet"): _expand_replica_set,
    ("apps", "StatefulSet"): _expand_stateful_set,
    ("batch", "CronJob"): _expand_cron_job,
    ("batch", "Job"): _expand_job,
}
