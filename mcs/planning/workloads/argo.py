"""The pods that the objects of Argo Workflows create.

The rule follows a workflow from its entrypoint, and assumes that no pod fails. If a step depends on
the results of the run, the rule reports that step as unknown and continues with the other steps.

Sources: operator.go, steps.go, dag.go and exit_handler.go in workflow/controller of
github.com/argoproj/argo-workflows.
"""

from __future__ import annotations

import re
from collections import ChainMap
from collections.abc import Iterator, MutableMapping
from typing import Final, NamedTuple, cast

from mcs.errors import CannotTell
from mcs.planning.workloads.argo_expressions import (
    UNKNOWN,
    UNKNOWN_RESULT,
    Variables,
    evaluate_depends,
    evaluate_when,
    get_depends,
    list_dependencies,
    list_loop_variables,
    substitute,
)
from mcs.planning.workloads.argo_pods import POD_TYPES, ArgoPodBuilder
from mcs.planning.workloads.argo_templates import (
    GROUP,
    ArgoTemplate,
    TemplateResolver,
    TemplateScope,
)
from mcs.planning.workloads.lifecycle import has_finished, is_suspended
from mcs.planning.workloads.manifest_objects import Fields, ManifestObject
from mcs.planning.workloads.podless import is_known_without_pods
from mcs.planning.workloads.rules import RuleContext, RuleTable, create_no_pods
from mcs.planning.workloads.stages import (
    ConcurrencyLimit,
    WorkflowStep,
    list_staged_templates,
    run_in_sequence,
    sort_tasks,
)
from mcs.planning.workloads.step_pods import (
    format_value,
    report_definition,
    require_known_value,
)
from mcs.planning.workloads.templates import PodTemplate

_MAX_DEPTH: Final = 40
_LOOP_FIELDS: Final = ("withItems", "withParam", "withSequence")
_CALL_FIELDS: Final = ("arguments", "inline", "name", "template", "templateRef", "when")
_HOOK_FIELDS: Final = ("hooks", "onExit")
_KNOWN_STEP_FIELDS: Final = " ".join(
    (*_LOOP_FIELDS, *_CALL_FIELDS, *_HOOK_FIELDS, "continueOn", "dependencies", "depends")
)
_DEFINITIONS: Final = ("WorkflowTemplate", "ClusterWorkflowTemplate", "WorkflowEventBinding")
_MANIFEST_FIELD: Final = re.compile(r"^(apiVersion|kind): *[\"']?([-\w./]{1,253})", re.MULTILINE)


class _Caller(NamedTuple):
    """The template of type `steps` or `dag` whose steps are being expanded.

    Attributes:
        scope: Where the steps find their templates.
        variables: The known variables in the steps.
        stack: This template and the templates that have called it. This template is last.
        limits: The template's `parallelism`, if it has one.
    """

    scope: TemplateScope
    variables: Variables
    stack: tuple[ArgoTemplate, ...] = ()
    limits: tuple[ConcurrencyLimit, ...] = ()


class _WorkflowExpansion:
    """Expands the templates of one workflow into steps."""

    def __init__(
        self, item: ManifestObject, spec: Fields, metadata: Fields, context: RuleContext
    ) -> None:
        self._item, self._context, self._budget = item, context, context.objects.budget
        self._resolver = TemplateResolver(spec, item.namespace, context)
        self._spec = self._resolver.scope.spec
        self._globals = self._list_global_variables(metadata)
        settings = {key: value for key, value in self._spec.data.items() if key != "templates"}
        self._spec = self._substitute(Fields(settings, spec.title, spec.path), self._globals)
        self._pods = ArgoPodBuilder(item, self._globals["workflow.name"], self._spec, context)
        parallelism = self._spec.get_count("parallelism", None)
        self._pod_limits = () if parallelism is None else (ConcurrencyLimit(parallelism),)
        self._locks: dict[tuple[str, ...], ConcurrencyLimit] = {}

    def list_templates(self) -> list[PodTemplate]:
        """Return the pods of all stages, including the pods of the exit handler."""
        if not (entrypoint := self._spec.get_text("entrypoint")):
            raise self._spec.build_error("entrypoint", "is missing: name the first template")
        if self._spec.has("synchronization"):
            self._context.notes.append("it starts only when it gets its mutex or semaphore")
        caller = _Caller(self._resolver.scope, self._globals)
        call = {"template": entrypoint, "arguments": self._spec.data.get("arguments")}
        main = self._call_template(Fields(call, self._spec.title, self._spec.path), caller)
        root = self._add_hooks(main, self._spec, caller)
        return list_staged_templates(self._item, root, self._budget)

    def _list_global_variables(self, metadata: Fields) -> dict[str, str]:
        variables = {
            "workflow.name": self._item.unique_name,
            "workflow.namespace": self._item.namespace,
            "workflow.uid": self._item.uid,
            "workflow.mainEntrypoint": self._spec.get_text("entrypoint"),
            "workflow.serviceAccountName": self._spec.get_text("serviceAccountName"),
        }
        for holder in (metadata, self._spec.get_object("workflowMetadata")):
            for key in ("labels", "annotations"):
                variables |= {f"workflow.{key}.{k}": v for k, v in holder.get_texts(key).items()}
        for parameter in self._spec.get_object("arguments").list_objects("parameters"):
            if (value := self._resolver.find_value(parameter)) is not None:
                variables[f"workflow.parameters.{parameter.get_text('name')}"] = value
        return variables

    def _call_template(self, call: Fields, caller: _Caller) -> WorkflowStep:
        """Return the steps of the template that a step or a hook refers to."""
        references = [call.data.get(key) for key in ("template", "templateRef")]
        require_known_value("template", references, UNKNOWN)
        template = self._resolver.resolve(call, caller.scope)
        name = template.fields.get_text("name")[:253]
        if any(template is outer for outer in caller.stack):
            raise CannotTell(f"the template {name} is recursive")
        if len(caller.stack) >= _MAX_DEPTH:
            raise CannotTell(f"its templates are nested more than {_MAX_DEPTH} levels deep")
        variables = _add_variables(self._globals, self._list_inputs(template, call))
        limits = (*caller.limits, *self._find_locks(template, variables))
        if template.type in POD_TYPES:
            inherited = caller.stack[-1].inherited if caller.stack else {}
            if template.type == "resource":
                self._check_created_objects(template.fields, variables)
            return WorkflowStep(
                pod=self._pods.build_pod(template.pod_fields, inherited, variables),
                limits=(*limits, *self._pod_limits),
                is_daemon=template.fields.get_flag("daemon"),
            )
        if template.type == "suspend":
            return WorkflowStep(is_pause=True)
        if template.type not in {"steps", "dag"}:
            raise CannotTell(
                f"the {template.type} template {name} runs in an agent pod, which the "
                "controller's configuration defines"
            )
        own_limits = (ConcurrencyLimit(template.parallelism),) if template.parallelism else ()
        inner = _Caller(template.scope, variables, (*caller.stack, template), own_limits)
        expand = self._expand_steps if template.type == "steps" else self._expand_dag
        group = expand(template.fields, inner)
        group.limits, group.stops_daemons = limits, True
        return group

    def _list_inputs(self, template: ArgoTemplate, call: Fields) -> dict[str, str]:
        """Return the variables for the input parameters whose values are known."""
        arguments = call.get_object("arguments").list_objects("parameters")
        passed = {argument.get_text("name"): argument for argument in arguments}
        inputs = self._substitute(template.fields.get_object("inputs"), self._globals)
        variables = {}
        for declared in inputs.list_objects("parameters"):
            name = declared.get_text("name")
            value = self._resolver.find_value(passed.get(name, declared))
            if value is None and name not in passed and declared.has("default"):
                value = (
                    None if declared.has("valueFrom") else format_value(declared.data["default"])
                )
            if value is not None:
                variables[f"inputs.parameters.{name}"] = value
        return variables

    def _expand_steps(self, template: Fields, caller: _Caller) -> WorkflowStep:
        groups = template.data.get("steps", [])
        if not isinstance(groups, list):
            raise template.build_error("steps", "is not a list: use a list of lists of steps")
        self._budget.count_steps(len(groups))
        sequence = []
        for number, group in enumerate(groups):
            key = f"steps[{number}]"
            steps = Fields({key: group}, template.title, template.path).list_objects(key)
            parts = [self._expand_step(step, caller)[0] for step in steps]
            sequence.append(WorkflowStep(parts=parts))
        return run_in_sequence(sequence)

    def _expand_dag(self, template: Fields, caller: _Caller) -> WorkflowStep:
        dag = self._substitute_target(template.get_object("dag"), caller)
        tasks = {task.get_text("name"): task for task in dag.list_objects("tasks")}
        depends = {name: get_depends(task) for name, task in tasks.items()}
        self._budget.count_characters(sum(100 + 10 * len(text) for text in depends.values()))
        # With a target, only that task and its ancestors run.
        needed, graph = dag.get_text("target").split() or list(tasks), dict[str, list[str]]()
        for name in needed:
            if name not in tasks:
                raise dag.build_error("tasks", f"has no task {name[:60]!r}: add it")
            if name not in graph:
                graph[name] = list_dependencies(depends[name])
                needed += graph[name]
        steps, results = dict[str, WorkflowStep](), dict[str, frozenset[str]]()
        for name in sort_tasks(graph, dag, "tasks"):
            try:
                if evaluate_depends(depends[name], results):
                    steps[name], results[name] = self._expand_step(tasks[name], caller)
                else:
                    steps[name], results[name] = WorkflowStep(), frozenset({"Omitted"})
            except CannotTell as error:
                steps[name], results[name] = self._skip(f"step {name}", error), frozenset()
            steps[name].after = [steps[earlier] for earlier in graph[name]]
        return WorkflowStep(parts=list(steps.values()))

    def _substitute_target(self, dag: Fields, caller: _Caller) -> Fields:
        target = self._substitute(_select(dag, ("target",)), caller.variables)
        require_known_value("target", target.data, UNKNOWN)
        return Fields(dag.data | target.data, dag.title, dag.path)

    def _expand_step(self, step: Fields, caller: _Caller) -> tuple[WorkflowStep, frozenset[str]]:
        """Expand a step or a DAG task into its runs, one for each item of its loop.

        The second return value holds the step's results, such as `Succeeded`, for
        `evaluate_depends`.
        """
        self._context.report_unknown_fields(step, _KNOWN_STEP_FIELDS)
        call = _select(step, (*_CALL_FIELDS, *_HOOK_FIELDS))
        runs, results = list[WorkflowStep](), {"Skipped"}
        try:
            loop = self._substitute(_select(step, _LOOP_FIELDS), caller.variables)
            for item in list_loop_variables(loop, self._budget):
                run = self._substitute(call, _add_variables(caller.variables, item))
                # A loop succeeds even if `when` skips all of its items.
                results = {"Succeeded"} if item and "Skipped" in results else results
                if not (condition := run.get_text("when")) or evaluate_when(condition):
                    main = self._call_template(run, caller)
                    results = {"Succeeded", "AnySucceeded"} if item else {"Succeeded"}
                    results = {"Daemoned"} if main.is_daemon and not item else results
                    runs.append(self._add_hooks(main, run, caller))
        except CannotTell as error:
            runs.append(self._skip(f"step {step.get_text('name')}", error))
            return WorkflowStep(parts=runs), frozenset({UNKNOWN_RESULT})
        return WorkflowStep(parts=runs), frozenset(results)

    def _add_hooks(self, main: WorkflowStep, holder: Fields, caller: _Caller) -> WorkflowStep:
        """Return a step or the whole workflow, followed by its exit handler if it has one."""
        hooks = holder.get_object("hooks")
        calls = {name: hooks.get_object(name) for name in hooks.data}
        if template := holder.get_text("onExit"):
            calls["exit"] = Fields({"template": template}, holder.title, holder.path)
        sequence = [main]
        for name, call in calls.items():
            try:
                if name != "exit" or call.has("expression"):
                    raise CannotTell("it runs only if its expression holds during the run")
                self._budget.count_steps(1)
                # An exit handler without arguments gets the arguments of the workflow.
                arguments = call.data.get("arguments") or self._spec.data.get("arguments")
                handler = Fields(call.data | {"arguments": arguments}, call.title, call.path)
                sequence.append(self._call_template(handler, caller))
            except CannotTell as error:
                self._skip(f"hook {name}", error)
        return run_in_sequence(sequence) if len(sequence) > 1 else main

    def _find_locks(self, template: ArgoTemplate, variables: Variables) -> list[ConcurrencyLimit]:
        """Return the mutexes and semaphores of a template, assuming that they are free."""
        if not template.fields.has("synchronization"):
            return []
        locks = self._substitute(template.fields.get_object("synchronization"), variables)
        require_known_value("synchronization", locks.data, UNKNOWN)
        sizes: dict[tuple[str, ...], int] = {
            (mutex.get_text("name"),): 1 for mutex in _list_locks(locks, "mutex", "mutexes")
        }
        for semaphore in _list_locks(locks, "semaphore", "semaphores"):
            reference = semaphore.get_object("configMapKeyRef")
            size = self._resolver.find_config_value(reference) or ""
            if not re.fullmatch("[0-9]{1,9}", size):
                raise CannotTell("the size of its semaphore is not in the manifest")
            sizes[reference.get_text("name"), reference.get_text("key")] = int(size)
        return [self._locks.setdefault(key, ConcurrencyLimit(n)) for key, n in sizes.items()]

    def _check_created_objects(self, template: Fields, variables: Variables) -> None:
        """Report a `resource` template that creates or changes an object that may have pods."""
        resource = self._substitute(template.get_object("resource"), variables)
        if resource.get_text("action") in {"get", "delete"}:
            return
        # The embedded manifest can contain variables that make it invalid YAML until the step runs.
        found = _MANIFEST_FIELD.findall(resource.get_text("manifest"))
        groups = [value.rpartition("/")[0] for key, value in found if key == "apiVersion"]
        kinds = [value for key, value in found if key == "kind"]
        if not kinds or not all(map(is_known_without_pods, zip(groups, kinds, strict=False))):
            self._context.unknown_parts.append(
                f"the template {template.get_text('name')[:253]} applies a manifest that may "
                "create more pods: check that manifest separately"
            )

    def _skip(self, part: str, reason: CannotTell) -> WorkflowStep:
        self._context.unknown_parts.append(f"{part[:253]}: {reason}")
        return WorkflowStep(is_pause=True)

    def _substitute(self, fields: Fields, variables: Variables) -> Fields:
        return substitute(fields, variables, self._budget)


def _add_variables(outer: Variables, inner: Variables) -> Variables:
    # Chain the mappings instead of copying them, because a workflow can have many variables and
    # many steps.
    return ChainMap(dict(inner), cast(MutableMapping[str, str], outer))


def _select(fields: Fields, keys: tuple[str, ...]) -> Fields:
    selected = {key: fields.data[key] for key in keys if fields.has(key)}
    return Fields(selected, fields.title, fields.path)


def _list_locks(locks: Fields, singular: str, plural: str) -> Iterator[Fields]:
    yield from locks.list_objects(plural)
    if locks.has(singular):
        yield locks.get_object(singular)


def _expand_spec(
    item: ManifestObject, spec: Fields, metadata: Fields, context: RuleContext
) -> list[PodTemplate]:
    if is_suspended(item.spec, context) or is_suspended(spec, context):
        return []
    templates = _WorkflowExpansion(item, spec, metadata, context).list_templates()
    if not templates and not context.unknown_parts:
        context.notes.append("none of its steps runs a pod")
    return templates


def _expand_workflow(item: ManifestObject, context: RuleContext) -> list[PodTemplate]:
    if has_finished(item, context):
        return []
    return _expand_spec(item, item.spec, item.metadata, context)


def _expand_cron_workflow(item: ManifestObject, context: RuleContext) -> list[PodTemplate]:
    spec = item.spec.get_object("workflowSpec", required=True)
    return _expand_spec(item, spec, item.spec.get_object("workflowMetadata"), context)


def _note_template(item: ManifestObject, context: RuleContext) -> list[PodTemplate]:
    report_definition(item, ("Workflow", "CronWorkflow"), _DEFINITIONS, context)
    return []


RULES: Final[RuleTable] = {
    (GROUP, "Workflow"): _expand_workflow,
    (GROUP, "CronWorkflow"): _expand_cron_workflow,
    (GROUP, "WorkflowTemplate"): _note_template,
    (GROUP, "ClusterWorkflowTemplate"): _note_template,
    (GROUP, "WorkflowEventBinding"): create_no_pods,
    (GROUP, "WorkflowTaskResult"): create_no_pods,
}
