"""The interface of the rules that say which pods an object creates.

A rule follows the source code of one controller. It returns or yields the pods that run at the same
time. It raises `CannotTell` if the pods depend on something that is not in the manifest, and
`BadManifest` if the API server would refuse the object. A rule leaves the defaults of the API
server to `find_workloads`, which also validates each pod spec and drops templates without pods.

To add a kind, write a rule and add it to the table `RULES` of its module. `registry` joins the
tables, and docs/reference/ask-kinds.md lists the kinds.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final

from mcs.errors import BadManifest
from mcs.kubernetes.json_data import Json
from mcs.planning.workloads.expansion_budget import ExpansionBudget
from mcs.planning.workloads.manifest_objects import (
    OBJECT_FIELDS,
    Fields,
    GroupKind,
    ManifestObject,
)
from mcs.planning.workloads.templates import PodTemplate

MAX_PODS: Final = 10_000
"""The largest number of pods that all objects in a manifest may create together."""
AUTOSCALER: Final = ("autoscaling", "HorizontalPodAutoscaler")


class ManifestIndex:
    """The objects in a manifest, by kind and name.

    Attributes:
        budget: The limits that all objects in the manifest share.
    """

    def __init__(self, objects: Iterable[ManifestObject] = ()) -> None:
        self._by_kind = defaultdict[GroupKind, list[ManifestObject]](list)
        self._by_name: dict[tuple[GroupKind, str, str | None], ManifestObject] = {}
        self._autoscalers: dict[tuple[GroupKind, str, str], ManifestObject] = {}
        self.budget = ExpansionBudget()
        self._declared = list(objects)
        for item in self._declared:
            self.add(item)

    def add(self, item: ManifestObject) -> None:
        """Add an object. `find` returns the last of several objects with the same name."""
        self._by_kind[item.group_kind].append(item)
        for namespace in (item.namespace, None):
            self._by_name[item.group_kind, item.name, namespace] = item
        if item.group_kind == AUTOSCALER:
            self._autoscalers[*get_scale_target(item), item.namespace] = item

    def find(self, kind: GroupKind, name: str, namespace: str | None) -> ManifestObject | None:
        """Return an object, or None. For a cluster-scoped kind, pass None as the namespace."""
        return self._by_name.get((kind, name, namespace))

    def find_autoscaler(self, item: ManifestObject) -> ManifestObject | None:
        """Return the HorizontalPodAutoscaler that scales an object, or None."""
        return self._autoscalers.get((item.group_kind, item.name, item.namespace))

    def list_objects(self, kind: GroupKind) -> Sequence[ManifestObject]:
        """Return the objects of a kind in all namespaces, in the order of the manifest."""
        return self._by_kind.get(kind, ())

    def list_kinds(self) -> list[GroupKind]:
        """Return the kinds of which the manifest has objects."""
        return list(self._by_kind)

    def list_all_objects(self) -> list[ManifestObject]:
        """Return the objects of all kinds, except those that controllers would create."""
        return list(self._declared)


class RuleContext:
    """The other objects in the manifest, and everything that a rule reports besides its pods.

    Attributes:
        objects: All objects in the manifest.
        notes: Why the object creates no pods now, or caveats about its pods.
        unknown_parts: The reasons why mcs cannot determine some of the object's pods. A rule adds a
            reason here instead of raising `CannotTell` if the pods that it returns are still
            certain.
        created: Objects that the controller creates and that the pods need, such as claims.

    Notes and reasons are printed after the object's name. They start in lowercase and have no
    final period, as in "it is suspended, so it creates no pods now".
    """

    def __init__(self, objects: ManifestIndex) -> None:
        self.objects = objects
        self.notes: list[str] = []
        self.unknown_parts: list[str] = []
        self.created: list[Json] = []

    def get_spec(self, item: ManifestObject, known: str) -> Fields:
        """Return a custom resource's spec, and report unknown fields in the object and its spec."""
        self.report_unknown_fields(item, " ".join(OBJECT_FIELDS))
        self.report_unknown_fields(item.spec, known)
        return item.spec

    def report_unknown_fields(self, fields: Fields, known: str) -> None:
        """Report the first field that is not in `known`, a space-separated list of field names.

        The field is not refused, because it can belong to a newer version of the controller.
        """
        names = known.split()
        if (key := next((key for key in fields.data if key not in names), None)) is not None:
            self.unknown_parts.append(
                f"mcs does not know whether the field {fields.locate(key)} changes its pods. Check "
                "the field's spelling and indentation"
            )

    def report_exclusive_placement(self, item: Fields, annotation: str) -> None:
        """Report an annotation that gives each replica a topology domain of its own, if present."""
        if item.get_object("metadata").get_object("annotations").get_text(annotation):
            self.unknown_parts.append(
                f"mcs does not check the annotation {annotation}, with which each replica needs "
                "its own group of nodes"
            )

    def create_object(self, kind: str, name: str, **fields: Json) -> None:
        """Record that the controller creates an object of the core API group for the pods."""
        self.objects.budget.count_created_object()
        self.created.append(
            {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, **fields}
        )


Rule = Callable[[ManifestObject, RuleContext], Iterable[PodTemplate]]
RuleTable = Mapping[GroupKind, Rule]


def create_no_pods(_item: ManifestObject, _context: RuleContext) -> Iterable[PodTemplate]:
    """Return no pods. This is the rule for kinds such as Service."""
    return ()


def get_scale_target(autoscaler: ManifestObject) -> tuple[GroupKind, str]:
    """Return the kind and the name of the object that a HorizontalPodAutoscaler scales."""
    target = autoscaler.spec.get_object("scaleTargetRef", required=True)
    group = target.get_text("apiVersion").rpartition("/")[0]
    return (group, target.get_text("kind")), target.get_text("name")


def check_pod_count(count: int) -> None:
    """Raise `BadManifest` if a manifest with at least `count` pods is too large."""
    if count > MAX_PODS:
        raise BadManifest(
            f"the manifest would create at least {count:,} pods, but the limit is {MAX_PODS:,}: "
            "pass fewer objects or replicas"
        )
