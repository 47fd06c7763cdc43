"""The pod that Argo Workflows creates for one template.

Sources: workflow/controller/workflowpod.go, and `ApplyPodSpecPatch` in workflow/util/util.go, in
github.com/argoproj/argo-workflows.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Final

import yaml

from mcs.errors import BadManifest
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.yaml_loading import load_yaml_documents
from mcs.planning.workloads.argo_expressions import UNKNOWN, VARIABLE, Variables
from mcs.planning.workloads.manifest_objects import Fields, ManifestObject
from mcs.planning.workloads.rules import RuleContext
from mcs.planning.workloads.step_pods import (
    remove_commands,
    replace_variables,
    require_known_pod,
    require_known_value,
)
from mcs.planning.workloads.strategic_merge import apply_strategic_merge
from mcs.planning.workloads.templates import PodTemplate, build_template
from mcs.planning.workloads.volume_claims import create_claim_volume, read_claim_templates

POD_TYPES: Final = ("container", "script", "containerSet", "resource", "data")
"""The types of template that run a pod."""

INHERITED_FIELDS: Final = ("nodeSelector", "affinity", "tolerations")
"""The fields that a pod takes from its template, the calling template or the workflow."""

_FIELDS: Final[Mapping[str, tuple[str, str]]] = {
    "automountServiceAccountToken": ("automountServiceAccountToken",) * 2,
    "priorityClassName": ("priorityClassName", "podPriorityClassName"),
    "resourceClaims": ("resourceClaims", "resourceClaims"),
    "resources": ("podResources", "podResources"),
    "schedulerName": ("schedulerName", "schedulerName"),
    "serviceAccountName": ("serviceAccountName", "serviceAccountName"),
}
"""Maps a field of a pod spec to its name in an Argo template and its name in the workflow."""

_WORKFLOW_ONLY_FIELDS: Final = ("hostNetwork", "imagePullSecrets")
_USED_WORKFLOW_FIELDS: Final = (
    *INHERITED_FIELDS,
    *(name for _, name in _FIELDS.values()),
    *_WORKFLOW_ONLY_FIELDS,
    "podMetadata",
    "podSpecPatch",
    "volumes",
)
_USED_TEMPLATE_FIELDS: Final = (
    *INHERITED_FIELDS,
    *(name for name, _ in _FIELDS.values()),
    "metadata",
    "name",
    "podSpecPatch",
    "volumes",
)
_ARGO_CONTAINER_FIELDS: Final = ("dependencies", "mirrorVolumeMounts")


def extract_pod_fields(template: Fields) -> Json:
    """Return the fields of an Argo template that define its pod, including a list of containers."""

    def convert(container: Fields) -> Json:
        fields = remove_commands(container).items()
        return {key: value for key, value in fields if key not in _ARGO_CONTAINER_FIELDS}

    container_set = template.get_object("containerSet")
    # The containers `init` and `wait` request nothing, unless a patch or the controller's own
    # configuration changes them.
    containers: list[Json] = [{"name": "wait"}]
    if template.has("containerSet"):
        containers += map(convert, container_set.list_objects("containers"))
    elif template.has("container") or template.has("script"):
        main = template.get_object("container" if template.has("container") else "script")
        containers.append({**convert(main), "name": "main"})
    else:
        containers = [{"name": "main"}]
    return {
        **{key: template.data[key] for key in _USED_TEMPLATE_FIELDS if template.has(key)},
        "containers": [*containers, *map(convert, template.list_objects("sidecars"))],
        "initContainers": [
            {"name": "init"},
            *map(convert, template.list_objects("initContainers")),
        ],
        "volumeMounts": [mount.data for mount in container_set.list_objects("volumeMounts")],
    }


class ArgoPodBuilder:
    """Builds the pods of one workflow, and reports the claims that the workflow creates."""

    def __init__(
        self, workflow: ManifestObject, name: str, spec: Fields, context: RuleContext
    ) -> None:
        self._workflow, self._name, self._budget = workflow, name, context.objects.budget
        self._fields = {key: spec.data[key] for key in _USED_WORKFLOW_FIELDS if spec.has(key)}
        self._pods: dict[str, PodTemplate] = {}
        claims = read_claim_templates(spec, "volumeClaimTemplates")
        require_known_value(
            "volumeClaimTemplates", [e.get("resources") for e in claims.values()], UNKNOWN
        )
        self._claim_volumes = {
            volume: create_claim_volume(volume, f"{name}-{volume}"[:253], claim, context)
            for volume, claim in claims.items()
        }

    def build_pod(self, pod_fields: Fields, inherited: Json, variables: Variables) -> PodTemplate:
        """Return the pod of a template.

        Args:
            pod_fields: The result of `extract_pod_fields` for the template.
            inherited: The `INHERITED_FIELDS` of the calling template.
            variables: The known variables in the template.

        Raises:
            CannotTell: A field that affects scheduling is not known before the run.
        """
        layers = (pod_fields.data, inherited, self._fields)
        text = replace_variables(layers, VARIABLE, variables.get, self._budget)
        if text not in self._pods:
            self._budget.count_different_pod()
            template, caller, workflow = json.loads(text)
            self._pods[text] = self._build(
                Fields(template, pod_fields.title, pod_fields.path),
                caller,
                Fields(workflow, self._workflow.title, "spec"),
            )
        return self._pods[text]

    def _build(self, template: Fields, caller: Json, workflow: Fields) -> PodTemplate:
        spec: Json = {
            "restartPolicy": "Never",
            "containers": template.data["containers"],
            "initContainers": template.data["initContainers"],
            "volumes": self._list_mounted_volumes(template, workflow),
        }
        for key in INHERITED_FIELDS:
            # The first layer that sets the field wins. Argo treats an empty node selector or an
            # empty list of tolerations as unset, but an empty affinity as set.
            values = (layer.get(key) for layer in (template.data, caller, workflow.data))
            spec[key] = next((v for v in values if v or (key == "affinity" and v == {})), None)
        for key, (in_template, in_workflow) in _FIELDS.items():
            spec[key] = template.data.get(in_template) or workflow.data.get(in_workflow)
        spec |= {key: workflow.data.get(key) for key in _WORKFLOW_ONLY_FIELDS}
        spec = {key: value for key, value in spec.items() if value is not None}
        for holder in (workflow, template):
            spec = apply_strategic_merge(spec, self._parse_patch(holder))
        metadata = apply_strategic_merge(
            workflow.get_object("podMetadata").data, template.get_object("metadata").data
        )
        pod = build_template(
            self._workflow,
            Fields({"metadata": metadata, "spec": spec}, template.title, template.path),
            1,
            role=template.get_text("name"),
            labels={"workflows.argoproj.io/workflow": self._name},
        )
        require_known_pod(pod, UNKNOWN)
        return pod

    def _list_mounted_volumes(self, template: Fields, workflow: Fields) -> list[Json]:
        """Return the volumes that the containers mount. Argo leaves out all other volumes."""
        volumes = self._claim_volumes | {
            volume.get_text("name"): volume.data
            for holder in (workflow, template)
            for volume in holder.list_objects("volumes")
        }
        containers = template.list_objects("containers") + template.list_objects("initContainers")
        names = dict.fromkeys(
            mount.get_text("name")
            for holder in (template, *containers)
            for mount in holder.list_objects("volumeMounts")
        )
        require_known_value("volumeMounts", [n for n in names if n not in volumes], UNKNOWN)
        return [volumes[name] for name in names if name in volumes]

    def _parse_patch(self, holder: Fields) -> Json:
        if not (text := holder.get_text("podSpecPatch")):
            return {}
        require_known_value("podSpecPatch", text, UNKNOWN)
        try:
            documents = load_yaml_documents(text.encode(errors="replace"), first_only=True)
        except (yaml.YAMLError, BadManifest) as error:
            problem = " ".join(str(error).split())
            raise holder.build_error("podSpecPatch", f"is not valid YAML: {problem}") from error
        # The conversion to JSON turns dates and numeric keys into strings.
        encoded = json.dumps(next(iter(documents), None) or {}, default=str, skipkeys=True)
        self._budget.count_characters(len(encoded))
        patch = json.loads(encoded)
        if not isinstance(patch, dict):
            raise holder.build_error("podSpecPatch", "is not a mapping: use part of a pod spec")
        return patch
