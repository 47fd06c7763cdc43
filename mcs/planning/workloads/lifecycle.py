"""The reasons why an object of any kind creates no pods now, and caveats that apply to any kind."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Final

from mcs.errors import CannotTell
from mcs.kubernetes.objects.jobs import QUEUE_LABEL
from mcs.planning.workloads.manifest_objects import Fields, GroupKind, ManifestObject
from mcs.planning.workloads.rules import ManifestIndex, RuleContext

FINISHED_NOTE: Final = "it has finished. To check a new run, remove its status"

_HELM_HOOK: Final = "helm.sh/hook"
_INSTALL_HOOKS: Final = frozenset({"pre-install", "post-install", "pre-upgrade", "post-upgrade"})
_FINAL_CONDITIONS: Final = frozenset({"Complete", "Completed", "Succeeded", "Failed", "Error"})
_DEFAULT_MANAGERS: Final = frozenset(
    {
        "jobset.sigs.k8s.io/jobset-controller",
        "kubeflow.org/mpi-operator",
        "kubeflow.org/training-operator",
        "kubernetes.io/job-controller",
        "ray.io/kuberay-operator",
        "tekton.dev/pipeline",
        "trainer.kubeflow.org/trainjob-controller",
    }
)
"""The values of `managedBy` that name the usual controller of a kind."""
_MAX_OWNER_DEPTH: Final = 10
_OWNER_LABELS: Final = {
    "jobset.sigs.k8s.io/jobset-name": ("jobset.x-k8s.io", "JobSet"),
    "leaderworkerset.sigs.k8s.io/name": ("leaderworkerset.x-k8s.io", "LeaderWorkerSet"),
    "sparkoperator.k8s.io/app-name": ("sparkoperator.k8s.io", "SparkApplication"),
}
"""Labels that name an indirect owner, even if the objects in between are not in the manifest."""


def explain_exclusion(
    item: ManifestObject, objects: ManifestIndex, workload_kinds: Collection[GroupKind]
) -> str:
    """Return why an object's pods do not count, or "" if they do.

    Args:
        item: An object in the manifest.
        objects: All objects in the manifest.
        workload_kinds: The kinds whose rules count the pods of the objects that they own.
    """
    hook = item.metadata.get_object("annotations").get_text(_HELM_HOOK)
    if hook and _INSTALL_HOOKS.isdisjoint(each.strip().lower() for each in hook.split(",")):
        return f"it is a Helm {hook[:60]} hook, which does not run during an installation"
    if item.metadata.has("deletionTimestamp"):
        return "it is being deleted, so it creates no pods"
    is_repeated = objects.find(item.group_kind, item.name, item.namespace) is not item
    if item.metadata.get_text("name") and is_repeated:
        return "the manifest defines it again later, and only the last definition counts"
    top = item
    # Objects can own each other in a cycle, so the depth of the search is limited. The pods of
    # every object in such a cycle are counted.
    for _ in range(_MAX_OWNER_DEPTH):
        owners = (
            objects.find(kind, name, item.namespace)
            for kind, name in _list_owners(top)
            if kind in workload_kinds
        )
        owner = next((each for each in owners if each is not None), None)
        if owner is None:
            return "" if top is item else f"it belongs to {top.title}, and is not counted again"
        top = owner
    return ""


def require_default_manager(item: ManifestObject) -> None:
    """Raise `CannotTell` if `managedBy` names another controller, such as MultiKueue."""
    spec = item.get_object("spec")
    manager = spec.get_text("managedBy") or spec.get_object("runPolicy").get_text("managedBy")
    if manager and manager not in _DEFAULT_MANAGERS:
        raise CannotTell(f"it is managed by {manager[:63]}, which decides where its pods run")


def list_caveats(item: ManifestObject) -> Iterator[str]:
    """Yield the caveats about an object that creates pods."""
    if item.metadata.has("uid"):
        yield "it already exists, and mcs counts its pods as if they were additional pods"
    if queue := _get_queue(item):
        yield f"Kueue must admit it first, and mcs does not check the quota of queue {queue[:253]}"


def is_suspended(settings: Fields, context: RuleContext, *, queued: Fields | None = None) -> bool:
    """Return whether the field `suspend` keeps an object from creating pods. Add a note if so.

    Args:
        settings: The mapping that may have the field.
        context: Receives the note.
        queued: The object whose labels may name a queue of Kueue. Such an object does not count as
            suspended, because Kueue resumes it.
    """
    suspended = settings.get_flag("suspend") and not (queued and _get_queue(queued))
    if suspended:
        context.notes.append("it is suspended, so it creates no pods now")
    return suspended


def has_finished(item: ManifestObject, context: RuleContext) -> bool:
    """Return whether a job from `kubectl get` has completed or failed, and note it if so."""
    status = item.get_object("status")
    finished = (
        status.get_text("phase") in _FINAL_CONDITIONS
        or status.get_text("jobDeploymentStatus") in _FINAL_CONDITIONS
        or any(
            each.get_text("type") in _FINAL_CONDITIONS and each.data.get("status") == "True"
            for each in status.list_objects("conditions")
        )
    )
    if finished:
        context.notes.append(FINISHED_NOTE)
    return finished


def _get_queue(item: Fields) -> str:
    return item.get_object("metadata").get_object("labels").get_text(QUEUE_LABEL)


def _list_owners(item: ManifestObject) -> Iterator[tuple[GroupKind, str]]:
    """Yield the kinds and names of the objects that may have created an object."""
    labels = item.metadata.get_object("labels")
    for reference in item.metadata.list_objects("ownerReferences"):
        kind = reference.get_text("apiVersion").rpartition("/")[0], reference.get_text("kind")
        name = reference.get_text("name")
        # Ignore an owner that is a pod, such as a Spark driver. The rule for that owner does not
        # count the pods that it creates, so they must be counted separately.
        if not reference.get_flag("controller") or kind == ("", "Pod"):
            continue
        yield kind, name
        if kind == ("apps", "ReplicaSet") and (suffix := labels.get_text("pod-template-hash")):
            yield ("apps", "Deployment"), name.removesuffix(f"-{suffix}")
    if item.metadata.has("ownerReferences"):
        for label, kind in _OWNER_LABELS.items():
            if labels.has(label):
                yield kind, labels.get_text(label)
