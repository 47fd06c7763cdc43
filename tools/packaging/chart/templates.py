"""The Helm templates: the output of `mcs manifests`, with chart values in place of options."""

import json
from collections.abc import Callable, Iterator
from typing import Any, Final

import yaml

from mcs.deployment.manifests import (
    UI_APP,
    build_scheduler_objects,
    build_ui_objects,
    render_agent_manifests,
    to_yaml,
)
from mcs.deployment.nats_objects import build_nats_objects
from mcs.deployment.nats_server import SERVER_NAMESPACE
from mcs.deployment.permissions import AGENT_APP
from mcs.deployment.placement_queries import ALL_USERS, is_query_binding
from mcs.deployment.query_server import QUERY_SERVER_APP
from mcs.deployment.rbac import CERT_CONTROLLER, SOURCE_AND_TARGET
from mcs.deployment.shared_namespaces import build_open_namespace, build_shared_namespace_objects
from mcs.deployment.workloads import POD_PLACEMENT, DeploymentSettings
from mcs.install.shared_storage import add_storage_labels, build_storage_policy
from mcs.kubernetes.json_data import Json
from mcs.names import ALL_SOURCES, RELAY_APP, Keys
from mcs.settings import SOURCE, TARGET
from tools.packaging.chart.conditional import TemplateBuilder, TemplateDocument, join_documents
from tools.packaging.chart.values import build_values

_RELEASE_NAMESPACE: Final = "{{.Release.Namespace}}"
_HEADER: Final = "{{- /* `make chart` writes this file. */}}\n"
_KEEP: Final = {"helm.sh/resource-policy": "keep"}
_CLUSTER: Final = (
    '{{ required "set agent.cluster to the name of this cluster in the federation" '
    ".Values.agent.cluster | quote }}"
)
# `helm upgrade --reuse-values` of a release without the group `relay` leaves that group undefined.
# The parentheses make its fields empty in that case, where Helm would otherwise fail.
_RELAY_VALUES: Final = "(.Values.relay)"
_HAS_RELAY: Final = f"or {_RELAY_VALUES}.enabled .Values.agent.shareNamespace"
_HAS_CERT_CONTROLLER: Final = (
    f'or (has "{SOURCE}" .Values.agent.roles) (not .Values.agent.foreignCertificate)'
)
# The value is undefined after `--reuse-values` of an older release, which must not count as 0.
_LIMITS_RESERVATIONS: Final = (
    'and (hasKey .Values.agent "reservablePercent") (lt (int .Values.agent.reservablePercent) 100)'
)
_POD_VALUES: Final = (
    f"mergeOverwrite (fromJson `{json.dumps(POD_PLACEMENT)}`) (.Values.pod | default dict)"
)
_GRACE_PERIOD: Final = (
    f"{{{{- with {_RELAY_VALUES}.terminationGracePeriodSeconds }}}}"
    '{{ printf "terminationGracePeriodSeconds: %d" (int .) | nindent INDENT }}{{ end }}'
)
_FILE_BY_NAME: Final = {
    CERT_CONTROLLER: "cert-controller",
    QUERY_SERVER_APP: "query-server",
    RELAY_APP: "relay",
}
# These processes have values outside `options` that also become environment variables.
_OPTION_TEMPLATES: Final = {
    ".Values.agent": '"mcs.agentOptions" .Values.agent',
    ".Values.scheduler": '"mcs.schedulerOptions" .Values.scheduler',
}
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
            default_file = _FILE_BY_NAME.get(name, process)
            file = _FILE_BY_KIND.get(document.object["kind"], default_file)
            files.setdefault((process, file), []).append(document)
    texts = {key: join_documents(documents) for key, documents in files.items()}
    texts["agent", "shared-namespaces"] = _render_shared_namespaces() + _render_storage_policy()
    return {"nats-server.yaml": _HEADER + _render_nats_server()} | {
        f"{file}.yaml": f"{_HEADER}{{{{- if .Values.{process}.enabled }}}}\n{text}{{{{- end }}}}\n"
        for (process, file), text in texts.items()
    }


def _render_agent() -> Iterator[TemplateDocument]:
    template = TemplateBuilder()
    placeholders = {
        AGENT_APP: _add_placeholders(template, ".Values.agent"),
        RELAY_APP: _add_placeholders(template, _RELAY_VALUES),
    }
    cluster = template.add_placeholder(_CLUSTER)
    loop = (
        template.add_placeholder("{{- range .Values.agent.apiServer }}"),
        template.add_placeholder("{{- end }}"),
    )
    group = template.add_placeholder("{{ quote . }}")
    for_each_group = template.add_placeholder(
        f'{{{{- range .Values.agent.queryGroup | default (list "{ALL_USERS}") }}}}'
    )

    def objects(
        *,
        roles: tuple[str, ...] = SOURCE_AND_TARGET,
        own: bool = True,
        limited: bool = True,
        refuse_while_away: bool = False,
        reservable_percent: int | str = "{{.Values.agent.reservablePercent}}",
        relay: bool = True,
        skip_volume_policy: bool = False,
        **settings: Any,
    ) -> list[Any]:
        manifests = render_agent_manifests(
            _build_settings("agent", **settings),
            cluster=cluster,
            roles=roles,
            own_certificate=own,
            api_servers=["{{.}}"] if limited else [],
            refuse_while_away=refuse_while_away,
            reservable_percent=reservable_percent,
            relay=relay,
            query_groups=[group],
            skip_volume_policy=skip_volume_policy,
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
                if any("ipBlock" in each for each in rule.get("from", ())):
                    rule["from"] = [loop[0], *rule["from"], loop[1]]
        for binding in filter(is_query_binding, items):
            binding["subjects"] = [for_each_group, *binding["subjects"], loop[1]]
        return items

    return template.render_documents(
        objects(),
        {
            f'has "{SOURCE}" .Values.agent.roles': objects(roles=(TARGET,)),
            f'has "{TARGET}" .Values.agent.roles': objects(roles=(SOURCE,)),
            "not .Values.agent.foreignCertificate": objects(own=False),
            _HAS_CERT_CONTROLLER: [
                item for item in objects() if item["metadata"]["name"] != CERT_CONTROLLER
            ],
            "not .Values.agent.refuseWhileAway": objects(refuse_while_away=True),
            "not .Values.agent.skipVolumePolicy": objects(skip_volume_policy=True),
            _LIMITS_RESERVATIONS: objects(reservable_percent=100),
            _HAS_RELAY: objects(relay=False),
            ".Values.agent.apiServer": objects(limited=False),
            ".Values.agent.natsSecret": objects(nats_secret=""),
            ".Values.proxySecret": objects(proxy_secret=""),
            ".Values.serviceMonitor": objects(service_monitor=False),
            "not .Values.foreignEgressPolicy": objects(foreign_egress_policy=True),
        },
    )


def _render_shared_namespaces() -> str:
    """Return the template text that repeats the objects of a shared namespace for each name."""
    template = TemplateBuilder()
    agent_namespace = template.add_placeholder("{{ $.Release.Namespace | quote }}")

    def objects(
        roles: tuple[str, ...] = SOURCE_AND_TARGET, *, shared: bool = True, storage: bool = True
    ) -> list[Any]:
        items: list[Any] = (
            build_shared_namespace_objects("{{.}}", [ALL_SOURCES], roles, agent_namespace)
            if shared
            else [build_open_namespace("{{.}}", [ALL_SOURCES])]
        )
        if storage and SOURCE in roles:
            add_storage_labels(items, ["{{.}}"], [ALL_SOURCES])
        # Without this annotation, `helm uninstall` would delete the users' workloads.
        items[0]["metadata"]["annotations"] = _KEEP
        return items

    shared, opened = (
        f"($.Values.agent.{verb}Namespace | default list)" for verb in ("share", "open")
    )
    documents = template.render_documents(
        objects(),
        {
            f'has "{SOURCE}" $.Values.agent.roles': objects((TARGET,)),
            f'has "{TARGET}" $.Values.agent.roles': objects((SOURCE,)),
            f"has . {shared}": objects(shared=False),
            "$.Values.agent.shareStorage": objects(storage=False),
        },
    )
    loop = f"{{{{- range concat {shared} {opened} | uniq }}}}\n"
    return loop + join_documents(documents) + "{{- end }}\n"


def _render_storage_policy() -> str:
    policy = build_storage_policy(Keys("{{.Values.domain}}"), [ALL_SOURCES])
    conditions = (".Values.agent.shareStorage", f'has "{TARGET}" .Values.agent.roles')
    return join_documents(
        TemplateBuilder().render_documents([policy], {each: [] for each in conditions})
    )


def _render_nats_server() -> str:
    """Return the template text of the NATS server that `mcs install` also deploys."""
    template = TemplateBuilder()
    port = template.add_placeholder("{{ .port }}")
    resources = template.add_placeholder("{{ toJson .resources }}")
    pod_values = _POD_VALUES.replace(".Values.pod", ".pod")
    fields = template.add_placeholder(f"{{{{- {pod_values} | toYaml | nindent INDENT }}}}")

    def objects(*, fixed_user: bool = True) -> list[Any]:
        items: list[Any] = build_nats_objects(exposed=True, fixed_user=fixed_user)
        namespace, service, *_, server = items
        # Deleting the namespace would delete the volume with the event log.
        namespace["metadata"]["annotations"] = _KEEP
        service["spec"]["ports"][0]["port"] = port
        pod = server["spec"]["template"]["spec"]
        for field in POD_PLACEMENT:
            del pod[field]
        pod[fields] = None
        pod["containers"][0] |= {"image": "{{.image}}", "resources": resources}
        return items

    documents = template.render_documents(
        objects(),
        {
            "not .openshift": objects(fixed_user=False),
            f'ne $.Release.Namespace "{SERVER_NAMESPACE}"': objects()[1:],
        },
    )
    start = f"{{{{- with {_build_group_values('natsServer')} }}}}\n{{{{- if .enabled }}}}\n"
    return start + join_documents(documents) + "{{- end }}\n{{- end }}\n"


def _render_nats_client(
    process: str, build_objects: Callable[[DeploymentSettings], list[Json]]
) -> Iterator[TemplateDocument]:
    """Return the documents of a process that connects only to NATS and not to Kubernetes."""
    template = TemplateBuilder()
    placeholders = {f"mcs-{process}": _add_placeholders(template, f".Values.{process}")}
    placeholders[QUERY_SERVER_APP] = _add_placeholders(template, _build_group_values("queryServer"))

    def objects(**settings: Any) -> list[Any]:
        return _load_objects(
            to_yaml(build_objects(_build_settings(process, **settings))), placeholders
        )

    return template.render_documents(
        objects(),
        {
            f".Values.{process}.natsSecret": objects(nats_secret=""),
            ".Values.proxySecret": objects(proxy_secret=""),
            ".Values.serviceMonitor": objects(service_monitor=False),
            "not .Values.foreignEgressPolicy": objects(foreign_egress_policy=True),
        },
    )


def _build_group_values(name: str) -> str:
    """Return the expression for a group of values, such as `queryServer`.

    The expression repeats the defaults, because `helm upgrade --reuse-values` of an older release
    leaves the group undefined.
    """
    (group,) = (each for each in build_values() if each.name == name)
    defaults = json.dumps({each.name: each.default for each in group.parts})
    return f"(mergeOverwrite (fromJson `{defaults}`) (.Values.{name} | default dict))"


def _build_settings(process: str, **changes: Any) -> DeploymentSettings:
    """Return deployment settings that refer to chart values, with all optional features enabled."""
    return DeploymentSettings(
        **{
            "image": "{{.Values.image}}",
            "namespace": _RELEASE_NAMESPACE,
            "nats": "{{.Values.nats}}",
            "nats_secret": f"{{{{.Values.{process}.natsSecret}}}}",
            "proxy_secret": "{{.Values.proxySecret}}",
            "domain": "{{.Values.domain}}",
            "service_monitor": True,
            **changes,
        }
    )


def _add_placeholders(template: TemplateBuilder, values: str) -> dict[str, str]:
    """Return placeholders for the usual chart values that `mcs manifests` has no options for.

    `values` is the expression for the group of values of one process.
    """
    options = _OPTION_TEMPLATES.get(values, f'"mcs.options" {values}.options')
    actions = {
        "replicas": f"{{{{ {values}.replicas }}}}",
        "resources": f"{{{{ toJson {values}.resources }}}}",
        "options": f"{{{{- include {options} | nindent INDENT }}}}",
        "pod": f"{{{{- {_POD_VALUES} | toYaml | nindent INDENT }}}}",
    }
    if values == _RELAY_VALUES:
        actions["grace period"] = _GRACE_PERIOD
    return {name: template.add_placeholder(action) for name, action in actions.items()}


def _load_objects(manifests: str, placeholders: dict[str, dict[str, str]]) -> list[Any]:
    """Parse manifests, and insert the placeholders of each Deployment, given by its name.

    The Namespace of the release is dropped, because Helm creates it.
    """
    items = [
        item
        for item in yaml.safe_load_all(manifests)
        if (item["kind"], item["metadata"]["name"]) != ("Namespace", _RELEASE_NAMESPACE)
    ]
    shared = next(iter(placeholders.values()))
    for item in items:
        if item["kind"] != "Deployment":
            continue
        name, pod = item["metadata"]["name"], item["spec"]["template"]["spec"]
        # The placeholder renders these fields, merged with the user's values.
        for field in POD_PLACEMENT:
            del pod[field]
        pod[shared["pod"]] = None
        if own := placeholders.get(name):
            (container,) = pod["containers"]
            # The web UI always has one replica.
            if name != UI_APP:
                item["spec"]["replicas"] = own["replicas"]
            container["resources"] = own["resources"]
            container["env"].append(own["options"])
            if name == RELAY_APP:
                pod[own["grace period"]] = None
    return items
