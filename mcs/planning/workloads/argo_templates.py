"""The templates and parameters that an Argo workflow can use, including those of other objects.

Sources: workflow/templateresolution/context.go, `JoinWorkflowSpec` in workflow/util/merge.go,
`ProcessArgs` in workflow/common/util.go, and `mergedTemplateDefaultsInto` in
workflow/controller/operator.go, in github.com/argoproj/argo-workflows.
"""

from __future__ import annotations

import json
from typing import Final, NamedTuple

from mcs.errors import CannotTell
from mcs.kubernetes.json_data import Json
from mcs.planning.workloads.argo_pods import INHERITED_FIELDS, POD_TYPES, extract_pod_fields
from mcs.planning.workloads.manifest_objects import Fields
from mcs.planning.workloads.rules import RuleContext
from mcs.planning.workloads.step_pods import format_value
from mcs.planning.workloads.strategic_merge import POD_MERGE_KEYS, apply_strategic_merge

GROUP: Final = "argoproj.io"
_TYPES: Final = (*POD_TYPES, "steps", "dag", "suspend", "http", "plugin")
_KNOWN_SPEC_FIELDS: Final = """activeDeadlineSeconds affinity archiveLogs arguments artifactGC
    artifactRepositoryRef automountServiceAccountToken dnsConfig dnsPolicy entrypoint executor
    executorPlugins hooks hostAliases hostNetwork imagePullSecrets metrics nodeSelector onExit
    parallelism podDisruptionBudget podGC podMetadata podPriorityClassName podResources podSpecPatch
    priority resourceClaims retryStrategy schedulerName securityContext serviceAccountName shutdown
    suspend synchronization templateDefaults templates tolerations ttlStrategy volumeClaimGC
    volumeClaimTemplates volumes workflowMetadata workflowTemplateRef"""
_KNOWN_TEMPLATE_FIELDS: Final = """activeDeadlineSeconds affinity annotations archiveLocation
    automountServiceAccountToken container containerSet daemon dag data executor failFast
    hostAliases http initContainers inputs memoize metadata metrics name nodeSelector outputs
    parallelism pendingTimeout plugin podResources podSpecPatch priorityClassName resource
    resourceClaims retryStrategy schedulerName script securityContext serviceAccountName sidecars
    steps suspend synchronization timeout tolerations volumes"""
_MERGE_KEYS: Final = {
    **{key: field for key, field in POD_MERGE_KEYS.items() if key != "resourceClaims"},
    **dict.fromkeys(("artifacts", "parameters", "sidecars", "tasks", "templates"), "name"),
    "tolerations": "key",
}


class TemplateScope:
    """The spec of a workflow or a WorkflowTemplate, in which steps find templates by name."""

    def __init__(self, spec: Fields) -> None:
        self.spec = spec
        self.declared = {each.get_text("name"): each for each in spec.list_objects("templates")}
        self.resolved: dict[str, ArgoTemplate] = {}


class ArgoTemplate(NamedTuple):
    """A template to which the workflow's defaults have been applied.

    Attributes:
        type: The field that defines what the template does, such as `container` or `dag`.
        fields: The template.
        scope: The spec in which the template's steps look up their templates.
        pod_fields: The result of `extract_pod_fields`, if the template runs a pod.
        inherited: The fields that the pods of the template's own steps inherit.
        parallelism: How many of the template's own steps may run at the same time, or 0 for all.
    """

    type: str
    fields: Fields
    scope: TemplateScope
    pod_fields: Fields
    inherited: Json
    parallelism: int


class TemplateResolver:
    """Finds the templates of one workflow among the objects in the manifest.

    Attributes:
        scope: The workflow's own templates. Its `spec` includes the spec of the WorkflowTemplate in
            `workflowTemplateRef`.
    """

    def __init__(self, spec: Fields, namespace: str, context: RuleContext) -> None:
        self._namespace, self._context, self._objects = namespace, context, context.objects
        self._scopes: dict[tuple[str, str], TemplateScope] = {}
        if spec.has("workflowTemplateRef"):
            spec = self._join(spec, self._find_scope(spec.get_object("workflowTemplateRef")).spec)
        context.report_unknown_fields(spec, _KNOWN_SPEC_FIELDS)
        self.scope = TemplateScope(spec)

    def resolve(self, step: Fields, scope: TemplateScope) -> ArgoTemplate:
        """Return the template of a step or a hook.

        Raises:
            CannotTell: The template is in a WorkflowTemplate that is not in the manifest.
        """
        if step.has("inline"):
            inline = step.get_object("inline")
            named = Fields({**inline.data, "name": step.get_text("name")}, step.title, inline.path)
            # The controller looks up the calling template by name, so it does not find an inline
            # template. The steps of an inline template therefore inherit none of its fields, and
            # its `parallelism` has no effect.
            return self._prepare(named, scope, {})._replace(inherited={}, parallelism=0)
        if step.has("templateRef"):
            step = step.get_object("templateRef")
            scope = self._find_scope(step)
        name = step.get_text("template")
        if name not in scope.declared:
            raise step.build_error(
                "template", f"is {name[:60]!r}, but {scope.spec.title} has no such template: add it"
            )
        if name not in scope.resolved:
            metadata = scope.spec.get_object("podMetadata").data
            scope.resolved[name] = self._prepare(scope.declared[name], scope, metadata)
        return scope.resolved[name]

    def find_value(self, parameter: Fields) -> str | None:
        """Return the value of a parameter, or None if the manifest does not contain the value."""
        if parameter.has("value"):
            return format_value(parameter.data["value"])
        return self.find_config_value(
            parameter.get_object("valueFrom").get_object("configMapKeyRef")
        )

    def find_config_value(self, reference: Fields) -> str | None:
        """Return the value of a `configMapKeyRef`, or None if it is not in the manifest."""
        found = self._objects.find(("", "ConfigMap"), reference.get_text("name"), self._namespace)
        data, key = found.get_object("data") if found else None, reference.get_text("key")
        return data.get_text(key) if data and data.has(key) else None

    def _find_scope(self, reference: Fields) -> TemplateScope:
        is_cluster_scoped, name = reference.get_flag("clusterScope"), reference.get_text("name")
        kind = "ClusterWorkflowTemplate" if is_cluster_scoped else "WorkflowTemplate"
        if (kind, name) not in self._scopes:
            namespace = None if is_cluster_scoped else self._namespace
            if (found := self._objects.find((GROUP, kind), name, namespace)) is None:
                raise CannotTell(f"{kind}/{name[:253]} is not in the manifest: pass it too")
            self._count_size(found.spec)
            self._scopes[kind, name] = TemplateScope(found.spec)
        return self._scopes[kind, name]

    def _join(self, spec: Fields, base: Fields) -> Fields:
        """Return a workflow's spec merged into the spec of its WorkflowTemplate."""
        parameters = {
            parameter.get_text("name"): parameter.data
            for holder in (base, spec)
            for parameter in holder.get_object("arguments").list_objects("parameters")
            if holder is base or parameter.has("value") or parameter.has("valueFrom")
        }
        merged = _merge(base.data, spec.data)
        merged["arguments"] = {"parameters": list(parameters.values())}
        merged["hooks"] = base.get_object("hooks").data | spec.get_object("hooks").data
        merged["suspend"] = spec.data.get("suspend")
        return Fields(merged, spec.title, spec.path)

    def _prepare(self, declared: Fields, scope: TemplateScope, pod_metadata: Json) -> ArgoTemplate:
        self._context.report_unknown_fields(declared, _KNOWN_TEMPLATE_FIELDS)
        template_type = next((key for key in _TYPES if declared.has(key)), None)
        if template_type is None:
            raise declared.build_error("container", f"is missing: add one of {', '.join(_TYPES)}")
        defaults = self.scope.spec.get_object("templateDefaults").data
        applicable = {k: v for k, v in defaults.items() if k == template_type or k not in _TYPES}
        merged = _merge(_merge(applicable, {"metadata": pod_metadata}), declared.data)
        template = Fields(merged, declared.title, declared.path)
        self._count_size(template)
        pod_fields = extract_pod_fields(template) if template_type in POD_TYPES else {}
        return ArgoTemplate(
            type=template_type,
            fields=template,
            scope=scope,
            pod_fields=Fields(pod_fields, declared.title, declared.path),
            inherited={key: declared.data[key] for key in INHERITED_FIELDS if declared.has(key)},
            parallelism=declared.get_count("parallelism", 0),
        )

    def _count_size(self, fields: Fields) -> None:
        self._objects.budget.count_characters(len(json.dumps(fields.data)))


def _merge(base: Json, overrides: Json) -> Json:
    """Merge two of Argo's own objects. An empty field of `overrides` counts as unset."""
    present = {key: value for key, value in overrides.items() if value not in (None, "", [])}
    return apply_strategic_merge(base, present, _MERGE_KEYS)
