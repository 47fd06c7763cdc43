"""The chart's values and their schema, from the options of `mcs` commands.

`log-level` of `mcs agent` is the value `agent.options.logLevel`.
"""

import json
import textwrap
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple

import click
import yaml

from mcs.commands import agent, manifests, scheduler, ui
from mcs.commands.cli_support.option_types import Text
from mcs.commands.cli_support.options import nats_options
from mcs.deployment.manifests import build_agent_objects, build_scheduler_objects, build_ui_objects
from mcs.deployment.nats_server import get_default_secret_name
from mcs.deployment.rbac import SOURCE_AND_TARGET
from mcs.deployment.workloads import DeploymentSettings
from mcs.names import MAX_CLUSTER_NAME

WITHOUT_VALUE: Final = {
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
    "--rehearse": "all schedulers of the release would rehearse, and none place pods",
    "--demo-dir": "a pod has no such folder",
    "--log": "a pod has no such folder",
    **{
        name: "natsSecret has the credentials"
        for option in click.command(nats_options(lambda: None)).params
        for name in option.opts
    },
}
"""Options of the processes that are no values, and why."""

_NAME: Final = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_PATTERNS: Final = {  # parts of the templates' text, so they must not end a string in YAML
    "cluster": f"^({_NAME})?$",
    "nats": "^[^@]*$",  # no password, which all who read Deployments would see
}
_POD_FIELDS: Final = {
    "affinity": "object",
    "imagePullSecrets": "array",
    "nodeSelector": "object",
    "priorityClassName": "string",
    "tolerations": "array",
    "topologySpreadConstraints": "array",
}


class Value(NamedTuple):
    """One value of the chart; ``parts`` of a group, ``hidden`` ones as comments."""

    name: str
    help: str
    default: Any
    schema: Mapping[str, Any] = {}
    parts: tuple["Value", ...] = ()
    hidden: bool = False


def values() -> list[Value]:
    """All values, in the order of values.yaml."""
    shared = _options(manifests.scheduler, ("image", "nats", "domain", "service-monitor"))
    pod = Value(
        "pod",
        f"Fields of all pods: {', '.join(_POD_FIELDS)}.",
        {},
        _object({name: {"type": type} for name, type in _POD_FIELDS.items()}),
    )
    roles = Value(
        "roles",
        "source: pods are created here; target: pods run here.",
        list(SOURCE_AND_TARGET),
        {
            "type": "array",
            "items": {"enum": list(SOURCE_AND_TARGET)},
            "minItems": 1,
            "uniqueItems": True,
        },
    )
    own = ("cluster", "foreign-certificate", "refuse-while-away", "api-server")
    return [
        *shared,
        _switch("alerts", "Add a PrometheusRule with the alerts of mcs."),
        _switch("dashboard", "Add a ConfigMap with the dashboard, which Grafana's sidecar loads."),
        pod,
        _process("agent", [*_options(manifests.agent, own), roles]),
        _process("scheduler", []),
        _process("ui", []),
    ]


def _switch(name: str, help: str) -> Value:
    return Value(name, help, False, {"type": "boolean"})


def _process(name: str, own: list[Value]) -> Value:
    """The values of `mcs agent`, `mcs scheduler` or `mcs ui`."""
    container = _container(name)
    written = {each["name"] for each in container["env"]}
    command = {"agent": agent.agent, "scheduler": scheduler.scheduler, "ui": ui.ui}[name]
    options = [
        _value(each)._replace(hidden=True)
        for each in command.params
        if isinstance(each, click.Option)
        and not WITHOUT_VALUE.keys() & {*each.opts}
        and each.envvar not in written
    ]
    (secret, replicas) = _options(manifests.scheduler, ("nats-secret", "replicas"))
    where = "in each cluster" if name == "agent" else "in any one cluster that reaches NATS"
    what = "page of `mcs ui`" if name == "ui" else name
    parts = (
        _switch("enabled", "")._replace(default=name == "agent"),
        *own,
        secret._replace(
            default=get_default_secret_name(name), help="Secret that `mcs nats` wrote; '': none."
        ),
        *([replicas] if name != "ui" else []),
        Value("resources", "", container["resources"], {"type": "object"}),
        Value("options", f"Other options of `mcs {name}`.", {}, parts=tuple(options)),
    )
    return Value(name, f"The {what}, {where}.", {}, parts=parts)


def _container(process: str) -> Any:
    """As `mcs manifests` prints it."""
    settings = DeploymentSettings(image="", namespace="", nats="-", nats_secret="-", domain="-")
    objects: list[Any] = [
        *build_agent_objects(settings, cluster=""),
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


def _options(command: click.Command, names: Iterable[str]) -> list[Value]:
    found = {each.opts[0]: each for each in command.params if isinstance(each, click.Option)}
    return [_value(found[f"--{name}"]) for name in names]


def _value(option: click.Option) -> Value:
    """The value of an option, with its help text."""
    words = option.opts[0].removeprefix("--").split("-")
    name = words[0] + "".join(map(str.capitalize, words[1:]))
    schema = _type(option)
    if name in _PATTERNS:
        schema["pattern"] = _PATTERNS[name]
    if name == "cluster":
        schema["maxLength"] = MAX_CLUSTER_NAME
    default = option.get_default(click.Context(click.Command("")), call=False)
    if option.multiple or not isinstance(default, str | int | float):  # click has no default
        default = [] if option.multiple else False if option.is_flag else ""
    return Value(name, option.help or "", default, schema)


def _type(option: click.Option) -> dict[str, Any]:
    """The schema of an option's type."""
    text: dict[str, Any] = {"type": "string"}
    if isinstance(option.type, Text):
        text |= {"pattern": option.type.pattern, "maxLength": option.type.longest}
    if option.multiple:
        return {"type": "array", "items": text}
    if option.is_flag:
        return {"type": "boolean"}
    if isinstance(option.type, click.Choice):
        return {"type": "string", "enum": list(option.type.choices)}
    if isinstance(option.type, click.IntRange | click.FloatRange):
        limits = {"minimum": option.type.min, "maximum": option.type.max}
        found = {key: limit for key, limit in limits.items() if limit is not None}
        if isinstance(option.type, click.IntRange):
            return {"type": "integer", **found}
        return {"type": ["number", "string"], "pattern": r"^[0-9.]+$", **found}  # --set keep=1.5
    return text


def values_yaml() -> str:
    """The chart's values.yaml."""
    return "# `make chart` writes this file from the options of mcs.\n" + "".join(
        f"\n{text}" for each in values() for text in ["\n".join(_lines(each, "")) + "\n"]
    )


def _lines(value: Value, indent: str) -> Iterator[str]:
    if value.help:
        yield from textwrap.wrap(
            value.help, 100, initial_indent=f"{indent}# ", subsequent_indent=f"{indent}# "
        )
    if value.parts and not any(each.hidden for each in value.parts):
        yield f"{indent}{value.name}:"
        for each in value.parts:
            yield from _lines(each, indent + "  ")
        return
    mark = "# " if value.hidden else ""
    flow = None if isinstance(value.default, dict | list) else False  # None: the innermost ones
    text = yaml.safe_dump({value.name: value.default}, sort_keys=False, default_flow_style=flow)
    yield from (f"{indent}{mark}{line}" for line in text.splitlines())
    for each in value.parts:
        yield from _lines(each, indent + "  ")


def values_schema() -> str:
    """The chart's values.schema.json, which refuses unknown values."""
    properties = {each.name: _schema(each) for each in values()}
    properties["global"] = {"type": "object"}  # Helm adds it to the values of a subchart
    schema = {"$schema": "http://json-schema.org/draft-07/schema#", **_object(properties)}
    return json.dumps(schema, indent=2) + "\n"


def _schema(value: Value) -> dict[str, Any]:
    schema = (
        _object({each.name: _schema(each) for each in value.parts}) if value.parts else value.schema
    )
    return ({"description": value.help} if value.help else {}) | dict(schema)


def _object(properties: Mapping[str, Any]) -> dict[str, Any]:
    return {"type": "object", "additionalProperties": False, "properties": properties}
