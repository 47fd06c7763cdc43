"""The chart's templates: what `mcs manifests` prints, with values in the place of options."""

from collections.abc import Callable, Iterator
from typing import Any, Final

import yaml

from mcs.deployment.manifests import (
    SCHEDULER,
    UI,
    agent_manifests,
    scheduler_objects,
    to_yaml,
    ui_objects,
)
from mcs.deployment.rbac import CERT_CONTROLLER, ROLES
from mcs.deployment.rights import AGENT
from mcs.deployment.workloads import DeploymentSettings
from mcs.kubernetes.json_data import Json
from mcs.settings import SOURCE, TARGET
from tools.packaging.chart.conditional import Document, Template, joined

_HEAD: Final = "{{- /* `make chart` writes this file. */}}\n"
_CLUSTER: Final = (
    '{{ required "set agent.cluster to the name of this cluster in the federation" '
    ".Values.agent.cluster | quote }}"
)
_FILES: Final = {
    "ClusterRole": "rbac",
    "ClusterRoleBinding": "rbac",
    "CustomResourceDefinition": "delegate-sets",
    "MutatingWebhookConfiguration": "webhooks",
    "Role": "rbac",
    "RoleBinding": "rbac",
    "ValidatingAdmissionPolicy": "admission-policies",
    "ValidatingAdmissionPolicyBinding": "admission-policies",
}
"""Kinds with a template of their own; the others are in that of their process."""


def templates() -> dict[str, str]:
    """The text of each template by its file name."""
    files: dict[tuple[str, str], list[Document]] = {}
    processes = {
        "agent": _agent(),
        "scheduler": _without_kubernetes("scheduler", scheduler_objects),
        "ui": _without_kubernetes("ui", ui_objects),
    }
    for process, documents in processes.items():
        for each in documents:
            name = each.object["metadata"]["name"]
            own = "cert-controller" if name == CERT_CONTROLLER else process
            file = _FILES.get(each.object["kind"], own)
            files.setdefault((process, file), []).append(each)
    return {
        f"{file}.yaml": f"{_HEAD}{{{{- if .Values.{process}.enabled }}}}\n{joined(found)}"
        "{{- end }}\n"
        for (process, file), found in files.items()
    }


def _agent() -> Iterator[Document]:
    template = Template()
    marks, cluster = _marks(template, "agent"), template.mark(_CLUSTER)
    each = template.mark("{{- range .Values.agent.apiServer }}"), template.mark("{{- end }}")

    def objects(
        *,
        roles: tuple[str, ...] = ROLES,
        own: bool = True,
        limited: bool = True,
        refuse_while_away: bool = False,
        **settings: Any,
    ) -> list[Any]:
        made = agent_manifests(
            _settings("agent", **settings),
            cluster=cluster,
            roles=roles,
            own_certificate=own,
            api_servers=["{{.}}"] if limited else [],
            refuse_while_away=refuse_while_away,
        )
        found = _objects(made, marks)
        for condition in [
            condition
            for each in found
            for hook in each.get("webhooks", ())
            for condition in hook.get("matchConditions", ())
        ]:  # a part of a string cannot be an action
            named = condition["expression"].replace(cluster, "{{.Values.agent.cluster}}")
            condition["expression"] = named
        for policy in found:
            for rule in policy["spec"].get("ingress", ()) if "spec" in policy else ():
                if "from" in rule:
                    rule["from"] = [each[0], *rule["from"], each[1]]
        return found

    return template.documents(
        objects(),
        {
            f'has "{SOURCE}" .Values.agent.roles': objects(roles=(TARGET,)),
            f'has "{TARGET}" .Values.agent.roles': objects(roles=(SOURCE,)),
            "not .Values.agent.foreignCertificate": objects(own=False),
            "not .Values.agent.refuseWhileAway": objects(refuse_while_away=True),
            ".Values.agent.apiServer": objects(limited=False),
            ".Values.agent.natsSecret": objects(nats_secret=""),
            ".Values.serviceMonitor": objects(service_monitor=False),
        },
    )


def _without_kubernetes(
    process: str, made: Callable[[DeploymentSettings], list[Json]]
) -> Iterator[Document]:
    """A process that connects to NATS only."""
    template = Template()
    marks = _marks(template, process)

    def objects(**settings: Any) -> list[Any]:
        return _objects(to_yaml(made(_settings(process, **settings))), marks)

    return template.documents(
        objects(),
        {
            f".Values.{process}.natsSecret": objects(nats_secret=""),
            ".Values.serviceMonitor": objects(service_monitor=False),
        },
    )


def _settings(process: str, **changes: Any) -> DeploymentSettings:
    """All settings on, with values of the chart."""
    return DeploymentSettings(
        **{
            "image": "{{.Values.image}}",
            "namespace": "{{.Release.Namespace}}",
            "nats": "{{.Values.nats}}",
            "nats_secret": f"{{{{.Values.{process}.natsSecret}}}}",
            "domain": "{{.Values.domain}}",
            "service_monitor": True,
            **changes,
        }
    )


def _marks(template: Template, process: str) -> dict[str, str]:
    """What users of a chart expect to set beyond the options of `mcs manifests`."""
    values = f".Values.{process}"
    actions = {
        "replicas": f"{{{{ {values}.replicas }}}}",
        "resources": f"{{{{ toJson {values}.resources }}}}",
        "options": f'{{{{- include "mcs.options" {values}.options | nindent INDENT }}}}',
        "pod": "{{- with .Values.pod }}{{ toYaml . | nindent INDENT }}{{ end }}",
    }
    return {name: template.mark(action) for name, action in actions.items()}


def _objects(manifests: str, marks: dict[str, str]) -> list[Any]:
    """Printed objects, without the namespace, which Helm creates."""
    found = [each for each in yaml.safe_load_all(manifests) if each["kind"] != "Namespace"]
    for each in found:
        if each["kind"] != "Deployment":
            continue
        pod = each["spec"]["template"]["spec"]
        pod[marks["pod"]] = None
        if each["metadata"]["name"] in {AGENT, SCHEDULER, UI}:
            (container,) = pod["containers"]
            if each["metadata"]["name"] != UI:  # one is enough
                each["spec"]["replicas"] = marks["replicas"]
            container["resources"] = marks["resources"]
            container["env"].append(marks["options"])
    return found
