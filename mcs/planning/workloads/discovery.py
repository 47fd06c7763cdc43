"""Discovery of the pods that the objects in a manifest would create."""

from __future__ import annotations

import contextlib
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Sequence
from typing import NamedTuple

import msgspec

from mcs.errors import BadManifest, CannotTell
from mcs.kubernetes.objects.claim_templates import ClaimTemplate
from mcs.kubernetes.objects.dependencies import CLAIM_TEMPLATE
from mcs.planning.workloads.documents import parse_objects
from mcs.planning.workloads.lifecycle import (
    explain_exclusion,
    list_caveats,
    require_default_manager,
)
from mcs.planning.workloads.manifest_objects import ManifestObject
from mcs.planning.workloads.pod_defaults import PodDefaults
from mcs.planning.workloads.registry import WORKLOAD_KINDS, find_rule
from mcs.planning.workloads.resource_quotas import find_exceeded_quotas
from mcs.planning.workloads.rules import (
    ManifestIndex,
    Rule,
    RuleContext,
    check_pod_count,
    create_no_pods,
)
from mcs.planning.workloads.templates import PodTemplate


class SkippedObject(NamedTuple):
    """An object for which mcs cannot tell which pods it creates.

    Attributes:
        name: The kind and name of the object, such as `TrainJob/llama`.
        reason: Why mcs cannot tell, starting in lowercase and without a final period.
        namespace: The namespace of the object.
    """

    name: str
    reason: str
    namespace: str = ""


class ObjectNote(NamedTuple):
    """The reason why an object creates no pods now, or a caveat about its pods.

    Attributes:
        name: The kind and name of the object.
        text: The note, starting in lowercase and without a final period.
        namespace: The namespace of the object.
    """

    name: str
    text: str
    namespace: str = ""


class ManifestContents(NamedTuple):
    """The pods that a manifest would create, and what mcs cannot tell about it.

    Attributes:
        templates: The pods, in the order of the manifest. Each template has at least one pod.
        skipped: The objects that may create other pods.
        notes: Remarks about objects that mcs understands.
        objects: All objects in the manifest, and the objects that controllers would create for the
            pods, such as the PersistentVolumeClaims of a StatefulSet.
        podless_kinds: The number of objects that create no pods because of their kind, by kind.
    """

    templates: list[PodTemplate]
    skipped: list[SkippedObject]
    notes: list[ObjectNote]
    objects: ManifestIndex
    podless_kinds: Counter[str]


def find_workloads(
    documents: Sequence[object],
    namespace: str = "default",
    podless_kinds: Collection[str] = (),
    on_progress: Callable[[int, int], None] = lambda _done, _total: None,
) -> ManifestContents:
    """Return the pods that the objects in parsed YAML documents would create.

    Args:
        documents: The parsed documents, which this function does not modify.
        namespace: The namespace of objects that do not declare one.
        podless_kinds: Kinds that count as creating no pods unless mcs has a rule for them.
        on_progress: Receives the number of objects that have been read, and their total.

    Raises:
        BadManifest: The API server would refuse an object, the documents exceed a size limit, or
            they contain only kinds that never create pods.
    """
    objects = parse_objects(documents, namespace)
    discovery = _Discovery(objects, podless_kinds)
    for done, item in enumerate(objects, 1):
        discovery.add_object(item)
        on_progress(done, len(objects))
    contents = discovery.contents
    for quota, reason in find_exceeded_quotas(contents.objects, contents.templates):
        contents.skipped.append(SkippedObject(quota.title, reason, quota.namespace))
    if not (contents.templates or contents.skipped or contents.notes):
        raise BadManifest("the manifest contains no pod and no object that creates pods")
    return contents


class _Discovery:
    """Applies the rules to the objects of one manifest, and collects the results in `contents`."""

    def __init__(self, objects: Sequence[ManifestObject], podless_kinds: Collection[str]) -> None:
        self._podless_kinds = {kind.lower() for kind in podless_kinds}
        self._objects = ManifestIndex(objects)
        self._defaults = PodDefaults(self._objects)
        self._claims = _parse_claim_templates(self._objects)
        self._pod_count = 0
        self.contents = ManifestContents([], [], [], self._objects, Counter())

    def add_object(self, item: ManifestObject) -> None:
        rule, contents = find_rule(item.group_kind), self.contents
        if rule is create_no_pods or (rule is None and item.kind.lower() in self._podless_kinds):
            contents.podless_kinds[item.kind] += 1
            return
        if reason := explain_exclusion(item, self._objects, WORKLOAD_KINDS):
            contents.notes.append(ObjectNote(item.title, reason, item.namespace))
            return
        context = RuleContext(self._objects)
        try:
            contents.templates.extend(self._list_templates(item, rule, context))
        except CannotTell as error:
            contents.skipped.append(SkippedObject(item.title, str(error), item.namespace))
            return
        for text in dict.fromkeys(context.notes):
            contents.notes.append(ObjectNote(item.title, text, item.namespace))
        for text in dict.fromkeys(context.unknown_parts):
            contents.skipped.append(SkippedObject(item.title, text, item.namespace))
        for created in context.created:
            self._objects.add(ManifestObject(created, item.namespace))

    def _list_templates(
        self, item: ManifestObject, rule: Rule | None, context: RuleContext
    ) -> list[PodTemplate]:
        """Return an object's pod templates, with the defaults of the API server applied.

        Templates with zero pods are left out.
        """
        if rule is None:
            raise CannotTell(_describe_unknown_kind(item))
        require_default_manager(item)
        found = []
        for template in rule(item, context):
            self._pod_count += template.pods
            check_pod_count(self._pod_count)
            self._objects.budget.count_template(
                (template.metadata, template.spec), len(template.variants) or 1
            )
            completed = self._defaults.apply(template, context.notes if template.pods else [])
            found.append(completed._replace(claims=self._claims[item.namespace]))
        templates = [template for template in found if template.pods]
        if templates:
            context.notes += list_caveats(item)
        elif found:
            context.notes.append("it has zero replicas, so it creates no pods now")
        return sorted(templates, key=lambda template: template.stage)


def _describe_unknown_kind(item: ManifestObject) -> str:
    kind = f"the kind {item.kind} of {item.api_version[:253]}"
    # The API group of a custom resource must contain a dot. An unknown kind in any other group is
    # therefore probably misspelled.
    if "." not in item.group:
        return f"mcs does not know {kind}: check its apiVersion and kind"
    return (
        f"mcs does not know whether {kind} creates pods. If it creates none, use "
        f"`mcs ask --assume-no-pods {item.kind}`"
    )


def _parse_claim_templates(objects: ManifestIndex) -> defaultdict[str, dict[str, ClaimTemplate]]:
    """Return the ResourceClaimTemplates in a manifest, by namespace and name."""
    claims = defaultdict[str, dict[str, ClaimTemplate]](dict)
    for item in objects.list_objects(("resource.k8s.io", CLAIM_TEMPLATE)):
        # An invalid claim template is ignored, because the API server would not create it.
        with contextlib.suppress(msgspec.ValidationError):
            claims[item.namespace][item.name] = msgspec.convert(item.data, ClaimTemplate)
    return claims
