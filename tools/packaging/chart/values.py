"""The Helm chart's values and their schema, generated from the options of `mcs` commands.

For example, `--log-level` of `mcs agent` becomes the value `agent.options.logLevel`.
`mcs install` uses a copy of the same schema and defaults.
"""

import json
import textwrap
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple

import click
import yaml

from mcs.commands import agent, manifests, query_server, relay, scheduler, ui
from mcs.commands.cli_support.option_types import DurationOptionType, RegexOptionType
from mcs.commands.cli_support.options import nats_options
from mcs.commands.cli_support.policy_options import scheduler_policy_options
from mcs.commands.cli_support.tunnel_options import PEER_LIMIT
from mcs.deployment.manifests import build_agent_objects, build_scheduler_objects, build_ui_objects
from mcs.deployment.nats_objects import build_nats_objects
from mcs.deployment.nats_server import get_default_secret_name
from mcs.deployment.rbac import SOURCE_AND_TARGET
from mcs.deployment.workloads import DeploymentSettings
from mcs.events.weights import MAX_WEIGHT, MAX_WEIGHT_COUNT
from mcs.names import MAX_CLUSTER_NAME
from tools.packaging.chart.setting_schemas import (
    CLUSTER_LABELS_SCHEMA,
    NODE_POOLS_SCHEMA,
    SCORE_PATTERN,
    WEIGHTS_SCHEMA,
)

OPTIONS_WITHOUT_VALUE: Final = {
    "--kubeconfig": "a pod has a service account",
    "--context": "a pod has a service account",
    "--webhook-url": "the chart has a Service for the webhook",
    "--webhook-service": "the chart has a Service for the webhook",
    "--webhook-secret": "the agent may read one Secret only",
    "--webhook-port": "the chart's Service and NetworkPolicy have this port",
    "--node-port": "the chart's NetworkPolicy has these ports",
    "--source": "agent.roles",
    "--target": "agent.roles",
    "--refuse-while-away": "agent.refuseWhileAway",
    "--reservable-percent": "agent.reservablePercent",
    "--fair-sharing": "scheduler.policy.fairSharing",
    "--weight": "scheduler.policy.weights",
    "--rehearse": "all schedulers of the release would rehearse, so none would place pods",
    "--demo-dir": "a pod has no such folder",
    "--log": "a pod has no such folder",
    **{
        name: "natsSecret has the credentials"
        for option in click.command(nats_options(lambda: None)).params
        for name in option.opts
    },
}
"""The options that have no Helm value, each with the reason or the value that replaces it."""

_PROCESSES: Final = {
    "agent": (agent.agent, "The agent. Enable it in every cluster."),
    "relay": (
        relay.relay,
        "The relay, which connects pods to Services in other clusters. Enable it with the agent.",
    ),
    "scheduler": (
        scheduler.scheduler,
        "The scheduler. Enable it in one cluster that can reach NATS.",
    ),
    "query-server": (
        query_server.query_server,
        "The query server, which answers `kubectl mcs`. It is installed with the scheduler.",
    ),
    "ui": (ui.ui, "The web UI. Enable it in one cluster that can reach NATS."),
}
"""The command of each process, and the description of its group of values."""

_NAME: Final = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
# These values are inserted into the templates as text, so they must not be able to terminate a YAML
# string.
_PATTERNS: Final = {
    "cluster": f"^({_NAME})?$",
    # Reject URLs with a password, which anyone who can read Deployments would see.
    "nats": "^[^@]*$",
}
# This pattern only catches obvious mistakes early. The process validates a duration when it starts.
_DURATION_PATTERN: Final = (
    r"^\s*([0-9.]+\s*|[0-9.,]+\s*([smhdwSHDW]|M[A-Za-z0-9])[0-9A-Za-z.,\s]*|[Pp][Tt]?[0-9].*)$"
)
_POD_FIELDS: Final = {
    "affinity": "object",
    "imagePullSecrets": "array",
    "nodeSelector": "object",
    "priorityClassName": "string",
    "tolerations": "array",
    "topologySpreadConstraints": "array",
}


class HelmValue(NamedTuple):
    """One value of the Helm chart, or a group of values.

    Attributes:
        name: The key in values.yaml.
        help: The description, which appears as a comment and in the schema.
        default: The default value.
        schema: The JSON schema of the value. It is not used for a group.
        parts: The nested values, if this is a group.
        hidden: Whether the value is commented out in values.yaml.
    """

    name: str
    help: str
    default: Any
    schema: Mapping[str, Any] = {}
    parts: tuple["HelmValue", ...] = ()
    hidden: bool = False


_CLUSTER_LABELS: Final = HelmValue(
    "clusterLabels",
    "Labels of this cluster, such as {country: de, price: 3}. Pods select clusters by label in the "
    "same way as they select nodes. Set a label to null to remove it.",
    {},
    CLUSTER_LABELS_SCHEMA,
)
_NODE_POOLS: Final = HelmValue(
    "nodePools",
    "Node pools that an autoscaler can scale up, by name, such as {a100: [8xnvidia.com/gpu, 96cpu, "
    "1Ti, max=8]}. Each pool is a list or a comma-separated string of the parts that `mcs agent "
    "--pool` accepts. Set a pool to null to remove it.",
    {},
    NODE_POOLS_SCHEMA,
)
_WEIGHTS: Final = HelmValue(
    "weights",
    "Weights for fair sharing, by source or by namespace within its source, such as {prod-a: 3, "
    f"prod-a/ml: 2}}. Up to {MAX_WEIGHT_COUNT} teams can have a weight from 1 (the default) to "
    f"{MAX_WEIGHT}.",
    {},
    WEIGHTS_SCHEMA,
    hidden=True,
)
_POLICY_OPTIONS: Final = click.command(scheduler_policy_options(lambda: None)).params


def build_values() -> list[HelmValue]:
    """Return all values in the order of values.yaml."""
    shared = _convert_options(
        manifests.scheduler,
        ("image", "nats", "proxy-secret", "domain", "service-monitor", "foreign-egress-policy"),
    )
    pod = HelmValue(
        "pod",
        f"Pod spec fields for all mcs pods: {', '.join(_POD_FIELDS)}.",
        {},
        _build_object_schema({name: {"type": type} for name, type in _POD_FIELDS.items()}),
    )
    roles = HelmValue(
        "roles",
        "Roles of this cluster. Elected pods are created in a source, and run in a target.",
        list(SOURCE_AND_TARGET),
        {
            "type": "array",
            "items": {"enum": list(SOURCE_AND_TARGET)},
            "minItems": 1,
            "uniqueItems": True,
        },
    )
    own = (
        *("cluster", "foreign-certificate", "refuse-while-away", "api-server", "share-namespace"),
        *("reservable-percent", "query-group", "skip-volume-policy"),
    )
    return [
        *shared,
        _build_flag("alerts", "Add a PrometheusRule with the alerts of mcs."),
        _build_flag(
            "dashboard", "Add a ConfigMap with the dashboard, which Grafana's sidecar loads."
        ),
        pod,
        _build_process_values(
            "agent",
            [
                *_convert_options(manifests.agent, own),
                *_build_consent_values(),
                roles,
                _CLUSTER_LABELS,
                _NODE_POOLS,
            ],
        ),
        _build_process_values("relay", [_build_grace_period_value()]),
        _build_process_values("scheduler", [_build_policy_values()]),
        _build_query_server_values(),
        _build_process_values("ui", []),
        _build_nats_server_values(pod),
    ]


def _build_consent_values() -> list[HelmValue]:
    (shared,) = _convert_options(manifests.agent, ["share-namespace"])
    return [
        shared._replace(
            name="openNamespace",
            help="Namespaces in which to enable mcs, and to accept pods from all clusters.",
        ),
        _build_flag(
            "shareStorage",
            "Let other clusters store the volumes of the namespaces in shareNamespace and "
            "openNamespace, and offer all StorageClasses to them. With Helm, set this value in an "
            "upgrade, because the TenancyPolicy needs the CRD of the release.",
        ),
    ]


def _build_nats_server_values(pod: HelmValue) -> HelmValue:
    server: Any = build_nats_objects()[-1]
    (container,) = server["spec"]["template"]["spec"]["containers"]
    (image,) = _convert_options(manifests.scheduler, ["image"])
    parts = (
        _build_flag("enabled", ""),
        image._replace(help="Container image of nats-server.", default=container["image"]),
        *_convert_options(manifests.nats, ("port", "openshift")),
        HelmValue("resources", "", container["resources"], {"type": "object"}),
        pod._replace(help="The same fields as in `pod`, for the pod of nats-server."),
    )
    description = "A single NATS server behind a load balancer, in the namespace mcs-nats."
    return HelmValue("natsServer", description, {}, parts=parts)


def _build_policy_values() -> HelmValue:
    """Return the group `scheduler.policy`, whose values can be set to null to restore a default."""
    parts = []
    for option in _POLICY_OPTIONS:
        assert isinstance(option, click.Option)
        if option.name == _WEIGHTS.name:
            parts.append(_WEIGHTS)
            continue
        value = _convert_option(option)
        if option.is_flag:
            # An unset flag keeps the value in the event log, which is not the same as false.
            value = value._replace(default=None)
        types = value.schema["type"]
        schema = {**value.schema, "type": [*([types] if isinstance(types, str) else types), "null"]}
        if value.name == "score":
            schema["pattern"] = SCORE_PATTERN
        help = value.help.replace(" (policy)", "")
        parts.append(value._replace(help=help, schema=schema, hidden=True))
    description = "The scheduling policy, which applies to the whole federation."
    return HelmValue("policy", description, {}, parts=tuple(parts))


def _convert_process_option(option: click.Option) -> HelmValue:
    """Convert an option to a value under `options`, which may refer to the value to use instead."""
    value = _convert_option(option)._replace(hidden=True)
    if option.name in {each.name for each in _POLICY_OPTIONS}:
        return value._replace(help=f"Prefer `scheduler.policy.{value.name}`, which overrides it.")
    if preferred := {"labels": _CLUSTER_LABELS, "pools": _NODE_POOLS}.get(str(option.name)):
        help = (
            f"List of values for `{option.opts[0]}`. Prefer `agent.{preferred.name}`, which "
            "overrides entries of the same name."
        )
        return value._replace(help=help)
    return value


def _build_flag(name: str, help: str) -> HelmValue:
    return HelmValue(name, help, False, {"type": "boolean"})


def _build_process_values(name: str, own: list[HelmValue]) -> HelmValue:
    """Return the group of values for a process, such as `mcs agent`."""
    container = _find_container(name)
    preset_variables = {each["name"] for each in container["env"]}
    command, description = _PROCESSES[name]
    options = [
        _convert_process_option(each)
        for each in command.params
        if isinstance(each, click.Option)
        and not OPTIONS_WITHOUT_VALUE.keys() & {*each.opts}
        and each.envvar not in preset_variables
    ]
    (secret, replicas) = _convert_options(manifests.scheduler, ("nats-secret", "replicas"))
    secret = secret._replace(
        default=get_default_secret_name(name),
        help="Secret with the NATS credentials that `mcs nats` created, or '' for none.",
    )
    if name == "relay":
        replicas = replicas._replace(help="Number of replicas. All replicas carry connections.")
    parts = (
        _build_flag("enabled", "")._replace(default=name == "agent"),
        *own,
        # The relay uses the credentials of the agent.
        *([secret] if name != "relay" else []),
        *([replicas] if name != "ui" else []),
        HelmValue("resources", "", container["resources"], {"type": "object"}),
        HelmValue("options", f"Other options of `mcs {name}`.", {}, parts=tuple(options)),
    )
    return HelmValue(name, description, {}, parts=parts)


def _build_grace_period_value() -> HelmValue:
    return HelmValue(
        "terminationGracePeriodSeconds",
        "How long a stopping replica keeps its connections open. Default: 30.",
        None,
        {"type": ["integer", "null"], "minimum": 30},
    )


def _build_query_server_values() -> HelmValue:
    """Return the values of the query server, which has no `enabled` and no `natsSecret`."""
    group = _build_process_values("query-server", [])
    parts = {each.name: each for each in group.parts}
    replicas = HelmValue(
        "replicas",
        "Number of replicas. Each replica computes every answer. 0 turns the query server off.",
        1,
        {"type": "integer", "minimum": 0},
    )
    return group._replace(
        name="queryServer", parts=(replicas, parts["resources"], parts["options"])
    )


def _find_container(process: str) -> Any:
    """Return the container of a process, as `mcs manifests` prints it."""
    settings = DeploymentSettings(image="", namespace="", nats="-", nats_secret="-", domain="-")
    objects: list[Any] = [
        *build_agent_objects(settings, cluster="", relay=True),
        *build_scheduler_objects(settings),
        *build_ui_objects(settings),
    ]
    containers = [
        container
        for each in objects
        if each["kind"] == "Deployment"
        for container in each["spec"]["template"]["spec"]["containers"]
    ]
    return next(each for each in containers if each["name"] == process)


def _convert_options(command: click.Command, names: Iterable[str]) -> list[HelmValue]:
    by_flag = {each.opts[0]: each for each in command.params if isinstance(each, click.Option)}
    return [_convert_option(by_flag[f"--{name}"]) for name in names]


def _convert_option(option: click.Option) -> HelmValue:
    """Convert a command-line option to a Helm value with the same help text."""
    words = option.opts[0].removeprefix("--").split("-")
    name = words[0] + "".join(map(str.capitalize, words[1:]))
    schema = _build_option_schema(option)
    if name in _PATTERNS:
        schema["pattern"] = _PATTERNS[name]
    if name == "cluster":
        schema["maxLength"] = MAX_CLUSTER_NAME
    default = option.get_default(click.Context(click.Command("")), call=False)
    # For an option without a default, click returns a placeholder that YAML cannot represent.
    if option.multiple or not isinstance(default, str | int | float):
        default = [] if option.multiple else False if option.is_flag else ""
    return HelmValue(name, option.help or "", default, schema)


def _build_option_schema(option: click.Option) -> dict[str, Any]:
    """Return the JSON schema for the type of an option."""
    text: dict[str, Any] = {"type": "string"}
    if isinstance(option.type, RegexOptionType):
        text |= {"pattern": option.type.pattern, "maxLength": option.type.max_length}
    if option.type is PEER_LIMIT:
        # Helm would render a larger number with an exponent.
        text |= {"type": ["string", "integer"], "minimum": 1, "maximum": 999_999}
    if option.multiple:
        return {"type": "array", "items": text}
    if option.is_flag:
        return {"type": "boolean"}
    if isinstance(option.type, click.Choice):
        return {"type": "string", "enum": list(option.type.choices)}
    if isinstance(option.type, DurationOptionType):
        schema = _build_number_schema(option.type.number)
        number = "integer" if schema["type"] == "integer" else "number"
        return schema | {"type": [number, "string"], "pattern": _DURATION_PATTERN}
    if isinstance(option.type, click.IntRange | click.FloatRange):
        return _build_number_schema(option.type)
    return text


def _build_number_schema(number: click.IntRange | click.FloatRange) -> dict[str, Any]:
    limits = {"minimum": number.min, "maximum": number.max}
    bounds = {key: limit for key, limit in limits.items() if limit is not None}
    if isinstance(number, click.IntRange):
        return {"type": "integer", **bounds}
    # Also accept strings, because Helm parses a fraction in `--set` as a string.
    return {"type": ["number", "string"], "pattern": r"^[0-9.]+$", **bounds}


def generate_values_yaml() -> str:
    """Return the content of the chart's values.yaml."""
    return "# `make chart` writes this file from the options of mcs.\n" + "".join(
        f"\n{text}"
        for each in build_values()
        for text in ["\n".join(_format_value(each, "")) + "\n"]
    )


def _format_value(value: HelmValue, indent: str) -> Iterator[str]:
    if value.help:
        yield from textwrap.wrap(
            value.help, 100, initial_indent=f"{indent}# ", subsequent_indent=f"{indent}# "
        )
    if value.parts and not any(each.hidden for each in value.parts):
        yield f"{indent}{value.name}:"
        for each in value.parts:
            yield from _format_value(each, indent + "  ")
        return
    mark = "# " if value.hidden else ""
    # With None, PyYAML uses the flow style only for the innermost collections.
    flow = None if isinstance(value.default, dict | list) else False
    text = yaml.safe_dump({value.name: value.default}, sort_keys=False, default_flow_style=flow)
    yield from (f"{indent}{mark}{line}" for line in text.splitlines())
    for each in value.parts:
        yield from _format_value(each, indent + "  ")


def generate_values_schema() -> str:
    """Return the content of the chart's values.schema.json, which rejects unknown values."""
    properties = {each.name: _build_value_schema(each) for each in build_values()}
    # Helm adds `global` to the values of a subchart.
    properties["global"] = {"type": "object"}
    schema = {
        "$schema": "http://json-schema.org/draft-07/schema#",
        **_build_object_schema(properties),
    }
    return json.dumps(schema, indent=2) + "\n"


def _build_value_schema(value: HelmValue) -> dict[str, Any]:
    schema = (
        _build_object_schema({each.name: _build_value_schema(each) for each in value.parts})
        if value.parts
        else value.schema
    )
    return ({"description": value.help} if value.help else {}) | dict(schema)


def _build_object_schema(properties: Mapping[str, Any]) -> dict[str, Any]:
    return {"type": "object", "additionalProperties": False, "properties": properties}
