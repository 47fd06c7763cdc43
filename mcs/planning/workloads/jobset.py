"""The pods that a JobSet creates.

Sources in JobSet 0.12: `reconcileReplicatedJobs` and `constructJob` in
pkg/controllers/jobset_controller.go, and `Default` in pkg/webhooks/jobset_webhook.go.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from mcs.planning.workloads.containers import append_to_spec, update_spec
from mcs.planning.workloads.lifecycle import has_finished, is_suspended
from mcs.planning.workloads.manifest_objects import Fields, ManifestObject
from mcs.planning.workloads.native import count_job_pods, get_job_spec, identify_job
from mcs.planning.workloads.pod_resources import CONTAINER_LISTS
from mcs.planning.workloads.pod_schema import get_pod_template
from mcs.planning.workloads.rules import RuleContext, RuleTable, check_pod_count
from mcs.planning.workloads.templates import PodTemplate, build_template
from mcs.planning.workloads.volume_claims import create_claim_volume, read_claim_templates

_PREFIX: Final = "jobset.sigs.k8s.io"
_EXCLUSIVE_TOPOLOGY: Final = f"alpha.{_PREFIX}/exclusive-topology"
_SPEC_FIELDS: Final = """coordinator failurePolicy managedBy network replicatedJobs startupPolicy
    successPolicy suspend ttlSecondsAfterFinished volumeClaimPolicies"""


def build_jobset_templates(
    item: ManifestObject, jobset: Fields, context: RuleContext, labels: Mapping[str, str] = {}
) -> Iterator[PodTemplate]:
    """Yield the pods of a JobSet.

    A startup order does not change the result, because Jobs that start earlier keep running.

    Args:
        item: The JobSet, or the object that creates the JobSet.
        jobset: A mapping with the `metadata` and the `spec` of the JobSet.
        context: Receives the notes and the claims.
        labels: Additional labels for all pods.
    """
    spec = jobset.get_object("spec", required=True)
    context.report_unknown_fields(spec, _SPEC_FIELDS)
    context.report_exclusive_placement(jobset, _EXCLUSIVE_TOPOLOGY)
    jobs = spec.list_objects("replicatedJobs")
    if not jobs:
        raise spec.build_error("replicatedJobs", "is empty: add a replicated Job")
    claims = {
        name: claim
        for policy in spec.list_objects("volumeClaimPolicies")
        for name, claim in read_claim_templates(policy, "templates").items()
    }
    stages = _compute_stages(jobs)
    has_stages = any(each.start for each in stages)
    for job, running in zip(jobs, stages, strict=True):
        template = _build_jobs(item, job, labels, context)
        for name in sorted(claims.keys() & _list_mounts(template) if claims else ()):
            volume = create_claim_volume(name, f"{name}-{item.unique_name}", claims[name], context)
            template = append_to_spec(template, "volumes", volume)
        if has_stages and template.pods:
            yield from (template._replace(stage=stage, workflow=item.uid) for stage in running)
        else:
            yield template


def _build_jobs(
    item: ManifestObject, job: Fields, labels: Mapping[str, str], context: RuleContext
) -> PodTemplate:
    """Return the pods of all replicas of a replicated Job."""
    context.report_unknown_fields(job, "dependsOn groupName name replicas template")
    spec, name = get_job_spec(job, "template"), job.get_text("name")[:253]
    context.report_exclusive_placement(job.get_object("template"), _EXCLUSIVE_TOPOLOGY)
    replicas = job.get_count("replicas", 1)
    pods = replicas * count_job_pods(spec)
    check_pod_count(pods)
    labels = {
        **labels,
        f"{_PREFIX}/jobset-name": item.unique_name,
        f"{_PREFIX}/jobset-uid": item.uid,
        f"{_PREFIX}/replicatedjob-name": name,
        f"{_PREFIX}/restart-attempt": "0",
    }
    variants = []
    for index in range(replicas if pods else 0):
        job_name = f"{item.unique_name}-{name}-{index}"
        own = {f"{_PREFIX}/job-index": str(index), f"{_PREFIX}/job-key": job_name}
        variant = identify_job(item, job_name)
        variants.append(variant._replace(labels={**variant.labels, **own}))
    template = build_template(item, get_pod_template(spec), pods, role=name, labels=labels)
    policy = template.spec.get("restartPolicy") or "OnFailure"
    return update_spec(template, restartPolicy=policy)._replace(variants=tuple(variants))


def _compute_stages(jobs: Sequence[Fields]) -> list[range]:
    """Return the stages in which each replicated Job runs.

    A Job that waits for other Jobs to complete starts in a later stage. A Job counts as running
    until the first stage that requires its completion.
    """
    starts: dict[str, int] = {}
    ends: dict[str, int] = {}
    for job in jobs:
        if job.get_text("name") in starts:
            raise job.build_error("name", "is not unique: rename the replicated Job")
        start, completed = 0, []
        for dependency in job.list_objects("dependsOn"):
            name = dependency.get_text("name")
            if name not in starts:
                raise dependency.build_error("name", "must name an earlier replicated Job")
            must_complete = dependency.get_choice("status", ("Ready", "Complete")) == "Complete"
            start = max(start, starts[name] + must_complete)
            completed += [name] if must_complete else []
        starts[job.get_text("name")] = start
        ends |= {name: min(start, ends.get(name, start)) for name in completed}
    count = max(starts.values()) + 1
    return [range(start, ends.get(name, count)) for name, start in starts.items()]


def _list_mounts(template: PodTemplate) -> Iterator[str]:
    """Yield the names of the volumes that the containers mount."""
    spec = Fields(template.spec, template.name, "spec")
    for key in CONTAINER_LISTS:
        for container in spec.list_objects(key):
            yield from (each.get_text("name") for each in container.list_objects("volumeMounts"))


def _expand_jobset(item: ManifestObject, context: RuleContext) -> Iterator[PodTemplate]:
    spec = context.get_spec(item, _SPEC_FIELDS)
    if not (has_finished(item, context) or is_suspended(spec, context, queued=item)):
        yield from build_jobset_templates(item, item, context)


RULES: Final[RuleTable] = {("jobset.x-k8s.io", "JobSet"): _expand_jobset}
