"""The source cluster of a dry run, with the objects that the input would create in it."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from difflib import get_close_matches
from typing import Any, Final

import msgspec

from mcs.admission.hints import find_annotation_warnings, locate_pod_annotations
from mcs.admission.implied_election import (
    ELECT_ALL,
    ELECT_JOBS,
    choose_namespace_annotations,
)
from mcs.admission.not_elected import has_elect_annotation
from mcs.errors import BadManifest, BadSettings
from mcs.events.constraints import Dependency
from mcs.events.object_values import find_default_class_name, parse_elect_scope
from mcs.events.observations import ObjectObserved
from mcs.events.volumes import SOURCE_CLAIM, format_claim_scope
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import LIMIT_RANGES, NAMESPACES, QUOTAS, ROLES, Kind
from mcs.kubernetes.objects.dependencies import (
    CLAIM,
    CLASS_KINDS,
    CONFIG_MAP,
    PRIORITY_CLASS,
    RUNTIME_CLASS,
    SECRET,
    SERVICE_ACCOUNT,
)
from mcs.kubernetes.objects.referenced_objects import REPORTED_KINDS, observe_referenced_object
from mcs.kubernetes.volumes.kinds import VOLUME_CLAIMS, VOLUME_CLASSES
from mcs.names import DEFAULT_DOMAIN, NAMESPACE_ENABLED, NAMESPACE_LABEL, Keys
from mcs.planning.ask.input_claims import add_input_claims
from mcs.planning.simulated_volumes import SimulatedVolumes
from mcs.planning.workloads.manifest_objects import ManifestObject
from mcs.planning.workloads.rules import ManifestIndex
from mcs.planning.workloads.templates import PodTemplate
from mcs.projections.objects import NAMESPACE
from mcs.projections.state import State

ASSUME_ELECTED_ADVICE: Final = (
    "treat all pods as if they had the elect annotation (in the CLI, with --assume-elected)"
)

_UNREPORTED_KINDS: Final = (CONFIG_MAP, SECRET, CLAIM)
"""The kinds of objects whose existence in a source is not always in the event log."""
_MAX_LISTED_OBJECTS: Final = 3


def list_possible_sources(state: State, requested: str = "") -> list[str]:
    """Return the requested source cluster after validating it, or by default all sources.

    Raises:
        BadSettings: There is no such source cluster.
    """
    sources = sorted(
        name
        for name, member in state.membership.members.items()
        if "source" in member.roles and not member.removed
    )
    if not sources:
        raise BadSettings("no cluster has joined the federation: see `mcs status`")
    if requested and requested not in sources:
        raise BadSettings(f"{requested!r} is not a source cluster: use one of {', '.join(sources)}")
    return [requested] if requested else sources


class SourceCluster:
    """The cluster to which the input would be applied, and its admission rules for pods.

    The constructor adds the objects of the input, such as PriorityClasses, to the state.

    Attributes:
        name: The name of the cluster.
        objects: The objects of the input.
        is_target: Whether the cluster also has the target role.
        is_known: Whether the state has the cluster's nodes and objects. Only targets report them.
        visible_namespaces: The only namespaces that the user may learn about, or None for all.
        volumes: The volumes that the dry run provisions for new claims.
    """

    def __init__(
        self,
        state: State,
        name: str,
        objects: ManifestIndex | None = None,
        *,
        assume_elected: bool = False,
        visible_namespaces: Collection[str] | None = None,
    ) -> None:
        self.name = name
        self.visible_namespaces = visible_namespaces
        member = state.membership.members[name]
        self.is_target = "target" in member.roles
        self.is_known = self.is_target and member.is_capacity_known
        self._reported = state.objects
        self._has_elect_labels = state.features.elect_labels
        self.objects = objects or ManifestIndex()
        self._assume_elected = assume_elected
        self._by_title = {
            (each.title, each.namespace): each for each in self.objects.list_all_objects()
        }
        self._opened_namespaces: set[str] = set()
        for kind in REPORTED_KINDS:
            if kind not in (QUOTAS, LIMIT_RANGES, ROLES):
                for item in self.objects.list_objects((kind.group, kind.name)):
                    self._create_object(kind, item)
        self.volumes = SimulatedVolumes(state)
        add_input_claims(state, name, self.objects, visible_namespaces)

    def explain_not_elected(self, template: PodTemplate) -> str:
        """Return why mcs would not place these pods and how to change that, or "" if it would."""
        annotations, namespace, keys = (
            template.annotations,
            template.namespace,
            infer_keys(template),
        )
        key = keys.elect_annotation
        if template.per_node:
            return "a DaemonSet's pods belong to the nodes of their cluster"
        if template.spec.get("nodeName"):
            return "spec.nodeName is set"
        if key in annotations and not has_elect_annotation(annotations, keys):
            return f"the annotation {key} is {annotations[key]!r}"
        scope = self._find_elect_scope(namespace, keys)
        if not (
            key in annotations
            or self._assume_elected
            or _is_elected_by_namespace(template, scope, keys)
        ):
            return self._explain_missing_annotation(template)
        if self.is_known and not self._is_enabled(namespace):
            return (
                f"namespace {namespace} is missing or not enabled for mcs. In {self.name}, run "
                f"`kubectl label namespace {namespace} {NAMESPACE_LABEL}={NAMESPACE_ENABLED}`"
            )
        return ""

    def is_election_unknown(self, template: PodTemplate) -> bool:
        """Return whether the event log is too old to show if these pods would be elected.

        A label on their namespace could elect them, but older event logs do not record that label.
        """
        keys = infer_keys(template)
        return (
            not (self._has_elect_labels or self._assume_elected)
            and self._is_enabled(template.namespace)
            and self.objects.find(("", NAMESPACES.name), template.namespace, None) is None
            and keys.elect_annotation not in template.annotations
            and _is_elected_by_namespace(template, ELECT_ALL, keys)
            # An author who wrote the `elect` annotation, even in the wrong place, does not expect
            # the namespace to elect the pods.
            and not self._find_annotation_mistake(template)
        )

    def admit_local_pods(self, namespace: str) -> None:
        """Let the scheduler place pods of a namespace here, even if it is not enabled for mcs.

        The dry run uses the scheduler for ordinary pods too, which need no label on the namespace.
        """
        if self._reported.get(self.name, NAMESPACE, namespace, namespace) is None:
            self._opened_namespaces.add(namespace)
            event = ObjectObserved(kind=NAMESPACE, name=namespace, namespace=namespace)
            self._reported.observe(self.name, event, 0, 0)

    def get_priority(self, template: PodTemplate) -> int | None:
        """Return the priority that admission would give these pods, or None if it is not known."""
        classes = self._reported.list_priority_classes(self.name)
        name = template.spec.get("priorityClassName") or find_default_class_name(classes)
        reported = classes.get(str(name))
        return None if reported is None else reported.priority

    def list_missing_objects(
        self, namespace: str, dependencies: Iterable[Dependency]
    ) -> tuple[Dependency, ...]:
        """Return the missing objects for which the API server would refuse to create a pod."""
        kinds = {PRIORITY_CLASS, RUNTIME_CLASS}
        # An agent reports ServiceAccounts only in the namespaces that are enabled for mcs.
        if self._is_enabled(namespace):
            kinds.add(SERVICE_ACCOUNT)
        return tuple(
            each
            for each in dependencies
            if self.is_known and each.kind in kinds and not self._has_object(each, namespace)
        )

    def list_assumptions(self, namespace: str, dependencies: Iterable[Dependency]) -> list[str]:
        """Describe what the result assumes about objects that are not in the input or the log."""
        notes = []
        unseen = [
            str(each)
            for each in dependencies
            if each.kind in _UNREPORTED_KINDS
            and not (each.optional or self._has_object(each, namespace))
            and self.objects.find(("", each.kind), each.name, namespace) is None
        ]
        if unseen:
            more = len(unseen) - _MAX_LISTED_OBJECTS
            names = ", ".join(unseen[:_MAX_LISTED_OBJECTS]) + (f" and {more} more" * (more > 0))
            notes.append(f"this assumes that {self.name} has {names}")
        scope = self._reported.clusters.get(self.name, {}).get(namespace)
        kinds = {key.partition("/")[0] for key in (scope.objects if scope else ())}
        return notes + [
            f"this ignores the {kind} that namespace {namespace} has in {self.name}"
            for kind in sorted(kinds & {LIMIT_RANGES.name, QUOTAS.name})
        ]

    def _create_object(self, kind: Kind[Any], item: ManifestObject) -> None:
        metadata = {**item.metadata.data, "namespace": item.namespace if kind.namespaced else ""}
        # The metadata of a claim or a class is enough here. `add_input_claims` reads the rest.
        data = {} if kind in (VOLUME_CLAIMS, VOLUME_CLASSES) else item.data
        try:
            encoded = msgspec.json.encode({**data, "metadata": metadata})
            event = observe_referenced_object(kind, msgspec.json.decode(encoded, type=kind.type))
        except msgspec.DecodeError as error:
            raise BadManifest(f"{item.title} is invalid: {error}") from error
        if event is None:
            return
        # A simulated ServiceAccount in another namespace could let the waiting pods of that
        # namespace start. The change in free capacity would reveal which account those pods use.
        visible = self.visible_namespaces
        if visible is not None and event.namespace and event.namespace not in visible:
            return
        # Keep the reported version of an existing object, because `kubectl apply` would keep the
        # labels that an administrator has added to it.
        exists = self._reported.get(self.name, event.kind, event.name, event.namespace) is not None
        if not exists or kind.name == RUNTIME_CLASS:
            self._reported.observe(self.name, event, 0, 0)

    def _has_object(self, dependency: Dependency, namespace: str) -> bool:
        kind, name = dependency.kind, dependency.name
        if kind == CLAIM and self._reported.get(
            self.name, SOURCE_CLAIM, name, format_claim_scope(namespace, name)
        ):
            return True
        scope = "" if kind in CLASS_KINDS else namespace
        return self._reported.get(self.name, kind, name, scope) is not None

    def _is_enabled(self, namespace: str) -> bool:
        is_reported = self._reported.get(self.name, NAMESPACE, namespace, namespace) is not None
        return is_reported and namespace not in self._opened_namespaces

    def _find_elect_scope(self, namespace: str, keys: Keys) -> str:
        """Return the `elect` label of a namespace, from the input or else from the event log."""
        item = self.objects.find(("", NAMESPACES.name), namespace, None)
        labels = item.metadata.get_texts("labels") if item is not None else {}
        reported = self._reported.get(self.name, NAMESPACE, namespace, namespace)
        return labels.get(keys.elect_annotation, parse_elect_scope(reported or ""))

    def _find_annotation_mistake(self, template: PodTemplate) -> str:
        """Return the webhook's warning about a misplaced or misspelled annotation, or ""."""
        item = self._by_title.get((template.object_title, template.namespace))
        return next(find_annotation_warnings(item.kind, item.data, Keys()), "") if item else ""

    def _explain_missing_annotation(self, template: PodTemplate) -> str:
        kind = template.name.partition("/")[0]
        place = "metadata.annotations" if kind == "Pod" else locate_pod_annotations(kind)
        reason = f"{place} lacks {Keys().elect_annotation}"
        if not self.is_known:
            reason += f". If a label on the namespace elects its pods, {ASSUME_ELECTED_ADVICE}"
        return self._find_annotation_mistake(template) or reason


def infer_keys(template: PodTemplate) -> Keys:
    """Return the keys of mcs under the domain of a template's `elect` annotation.

    The event log does not have the domain with which mcs was installed. A domain that closely
    resembles the default is taken for a misspelling.
    """
    domains = [key.removesuffix("/elect") for key in template.annotations if key.endswith("/elect")]
    if (
        not domains
        or DEFAULT_DOMAIN in domains
        or get_close_matches(DEFAULT_DOMAIN, domains, cutoff=0.8)
    ):
        return Keys()
    return Keys(domains[0])


def _is_elected_by_namespace(template: PodTemplate, scope: str, keys: Keys) -> bool:
    """Return whether a namespace whose `elect` label has the value `scope` elects these pods."""
    is_job = template.spec.get("restartPolicy") in ("Never", "OnFailure")
    if not (scope == ELECT_ALL or (scope == ELECT_JOBS and is_job)):
        return False
    pod: Json = {"metadata": template.metadata, "spec": template.spec}
    return has_elect_annotation(choose_namespace_annotations(pod, scope, keys), keys)
