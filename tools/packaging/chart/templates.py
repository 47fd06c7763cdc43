"""The Helm templates: the output of `mcs manifests`, with chart values in place of options."""

from collections.abc import Callable, Iterator
from typing import Any, Final

import yaml

from mcs.deployment.manifests import (
    SCHEDULER_APP,
    UI_APP,
    build_scheduler_objects,
    build_ui_objects,
    render_agent_manifests,
    to_yaml,
)
from mcs.deployment.permissions import AGENT_APP
from mcs.deployment.rbac import CERT_CONTROLLER, SOURCE_AND_TARGET
from mcs.deployment.workloads import DeploymentSettings
from mcs.kubernetes.json_data import Json
from mcs.settings import SOURCE, TARGET
from tools.packaging.chart.conditional import TemplateBuilder, TemplateDocument, join_documents

_HEADER: Final = "{{- /* `make chart` writes this file. */}}\n"
_CLUSTER: Final = (
    '{{ required "set agent.cluster to the name of this cluster in the federation" '
    ".Values.agent.cluster | quote }}"
)
_FILE_BY_KIND: Final = {
    "ClusterRole": "rbac",
    "ClusterRoleBinding": "rbac",
    "CustomResourceDefinition": "delegate-sets",
    "MutatingWebhookConfiguration": "webhooks",
    "Role": "rbac",
    "RoleBinding": "rbac",
    "ValidatingAdmissionPolicy": "admission-policies",
    "ValidatingAdmissionPolicyBinding": "admission-policies",
}
"""The template file of each kind that has its own. Other kinds go into their process's file."""


def generate_templates() -> dict[str, str]:
    """Return the text of each Helm template, by file name."""
    files: dict[tuple[str, str], list[TemplateDocument]] = {}
    processes = {
        "agent": _render_agent(),
        "scheduler": _render_nats_client("scheduler", build_scheduler_objects),
        "ui": _render_nats_client("ui", build_ui_objects),
    }
    for process, documents in processes.items():
        for document in documents:
            name = document.object["metadata"]["name"]
            default_file = "cert-controller" if name == CERT_CONTROLLER else process
            file = _FILE_BY_KIND.get(document.object["kind"], default_file)
            files.setdefault((process, file), []).append(document)
    return {
        f"{file}.yaml": f"{_HEADER}{{{{- if .Values.{process}.enabled }}}}\n{join_documents(docs)}"
        "{{- end }}\n"
        for (process, file), docs in files.items()
    }


def _render_agent() -> Iterator[TemplateDocument]:
    template = TemplateBuilder()
    placeholders, cluster = _add_placeholders(template, "agent"), template.add_placeholder(_CLUSTER)
    loop = (
        template.add_placeholder("{{- range .Values.agent.apiServer }}"),
        template.add_placeholder("{{- end }}"),
    )

    def objects(
        *,
        roles: tuple[str, ...] = SOURCE_AND_TARGET,
        own: bool = True,
        limited: bool = True,
        refuse_while_away: bool = False,
        **settings: Any,
    ) -> list[Any]:
        manifests = render_agent_manifests(
            _build_settings("agent", **settings),
            cluster=cluster,
            roles=roles,
            own_certificate=own,
            api_servers=["{{.}}"] if limited else [],
            refuse_while_away=refuse_while_away,
        )
        items = _load_objects(manifests, placeholders)
        for condition in [
            condition
            for item in items
            for hook in item.get("webhooks", ())
            for condition in hook.get("matchConditions", ())
        ]:
            # A placeholder can only stand for a whole value, so use a simple action inside the
            # CEL expression.
            expression = condition["expression"].replace(cluster, "{{.Values.agent.cluster}}")
            condition["expression"] = expression
        for policy in items:
            for rule in policy["spec"].get("ingress", ()) if "spec" in policy else ():
                if "from" in rule:
                    rule["from"] = [loop[0], *rule["from"], loop[1]]
        return items

    return template.render_documents(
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


def _render_nats_client(
    process: str, build_objects: Callable[[DeploymentSettings], list[Json]]
) -> Iterator[TemplateDocument]:
    """Return the documents of a process that connects only to NATS and not to Kubernetes."""
    template = TemplateBuilder()
    placeholders = _add_placeholders(template, process)

    def objects(**settings: Any) -> list[Any]:
        return _load_objects(
            to_yaml(build_objects(_build_settings(process, **settings))), placeholders
        )

    return template.render_documents(
        objects(),
        {
            f".Values.{process}.natsSecret": objects(nats_secret=""),
            ".Values.serviceMonitor": objects(service_monitor=False),
        },
    )


def _build_settings(process: str, **changes: Any) -> DeploymentSettings:
    """Return deployment settings that refer to chart values, with all optional features enabled."""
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


def _add_placeholders(template: TemplateBuilder, process: str) -> dict[str, str]:
    """Return placeholders for the usual chart values that `mcs manifests` has no options for."""
    values = f".Values.{process}"
    actions = {
        "replicas": f"{{{{ {values}.replicas }}}}",
        "resources": f"{{{{ toJson {values}.resources }}}}",
        "options": f'{{{{- include "mcs.options" {values}.options | nindent INDENT }}}}',
        "pod": "{{- with .Values.pod }}{{ toYaml . | nindent INDENT }}{{ end }}",
    }
    return {name: template.add_placeholder(action) for name, action in actions.items()}


def _load_objects(manifests: str, placeholders: dict[str, str]) -> list[Any]:
    """Parse manifests, insert the placeholders, and drop the Namespace, which Helm creates."""
    items = [item for item in yaml.safe_load_all(manifests) if item["kind"] != "Namespace"]
    for item in items:
        if item["kind"] != "Deployment":
            continue
        pod = item["spec"]["template"]["spec"]
        pod[placeholders["pod"]] = None
        if item["metadata"]["name"] in {AGENT_APP, SCHEDULER_APP, UI_APP}:
            (container,) = pod["containers"]
            # The web UI always has one replica.
            if item["metadata"]["name"] != UI_APP:
                item["spec"]["replicas"] = placeholders["replicas"]
            container["resources"] = placeholders["resources"]
            container["env"].append(placeholders["options"])
    return items
