"""The schema, the defaults and the monitoring files of the Helm chart.

`make chart` copies them to `chart.json`, because the Python package does not contain the chart.
"""

from __future__ import annotations

import functools
import json
import re
from importlib import resources
from typing import Any, Final

from mcs.deployment.values.trees import Values, find_value
from mcs.deployment.workloads import build_app_labels
from mcs.kubernetes.json_data import Json

COMMAND_BY_GROUP: Final = {
    "agent": "agent",
    "relay": "relay",
    "scheduler": "scheduler",
    "queryServer": "query-server",
    "ui": "ui",
}
"""The command that each group of values configures. Its Deployment is named `mcs-COMMAND`."""
GROUP_BY_APP: Final = {f"mcs-{command}": group for group, command in COMMAND_BY_GROUP.items()}
MONITORING_API: Final = "monitoring.coreos.com/v1"


@functools.cache
def load_chart_data() -> Any:
    """Return the chart's `schema`, `defaults`, `alerts` and `dashboard`. Do not modify them."""
    return json.loads(resources.files(__package__).joinpath("chart.json").read_bytes())


def get_value(values: Values, name: str) -> Any:
    """Return a value such as `agent.replicas`, or the chart's default if it is not set."""
    value = find_value(values, name)
    return find_value(load_chart_data()["defaults"], name) if value is None else value


def format_variable_name(option: str) -> str:
    """Return the environment variable of a value, such as `MCS_LOG_LIMIT` for `logLimit`."""
    return "MCS_" + re.sub("[A-Z]", r"_\g<0>", option).upper()


def format_policy_value_name(variable: str) -> str:
    """Return the value for a variable, such as `scheduler.policy.score` for `MCS_SCORE`."""
    first, *others = variable.removeprefix("MCS_").lower().split("_")
    return f"scheduler.policy.{first}{''.join(map(str.capitalize, others))}"


def list_option_variables(app: str) -> list[str]:
    """Return the environment variables that the values under `options` set in a Deployment."""
    path = f"schema.properties.{GROUP_BY_APP.get(app)}.properties.options.properties"
    return [format_variable_name(name) for name in find_value(load_chart_data(), path) or ()]


def build_monitoring_objects(values: Values, namespace: str) -> list[Json]:
    """Build the objects for the values `alerts` and `dashboard`."""
    data, labels = load_chart_data(), build_app_labels("mcs")
    alerts: Json = {
        "apiVersion": MONITORING_API,
        "kind": "PrometheusRule",
        "metadata": {"name": "mcs", "namespace": namespace, "labels": labels},
        "spec": data["alerts"],
    }
    dashboard: Json = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {
            "name": "mcs-dashboard",
            "namespace": namespace,
            "labels": labels | {"grafana_dashboard": "1"},
        },
        "data": {"mcs.json": data["dashboard"]},
    }
    objects = {"alerts": alerts, "dashboard": dashboard}
    return [manifest for name, manifest in objects.items() if values.get(name)]
