"""Helpers that read the alerts and the dashboard in `deploy/helm/mcs/monitoring`."""

import json
import re
from pathlib import Path

import yaml

FOLDER = Path(__file__).parents[2] / "deploy" / "helm" / "mcs" / "monitoring"
ALERTS = FOLDER / "alerts.yaml"
DASHBOARD = FOLDER / "dashboard.json"
RATE_INTERVAL = "$__rate_interval"
"""The Grafana variable that expands to a few scrape intervals."""


def rules():
    """Return all alerting rules."""
    groups = yaml.safe_load(ALERTS.read_text())["groups"]
    return [rule for group in groups for rule in group["rules"]]


def panels():
    """Return all panels of the dashboard, except for the row headings."""
    return [
        panel for panel in json.loads(DASHBOARD.read_text())["panels"] if panel["type"] != "row"
    ]


def queries():
    """Return every PromQL query, paired with the name of its alert or the title of its panel."""
    alert_queries = [(rule["alert"], rule["expr"]) for rule in rules()]
    return alert_queries + [
        (panel["title"], query["expr"]) for panel in panels() for query in panel["targets"]
    ]


def find_metric_names(expression):
    """Return the names of the metrics in a query, without the `_bucket` suffix of histograms."""
    return {re.sub("_bucket$", "", name) for name in re.findall(r"\bmcs_\w+", expression)}


def find_label_names(expression):
    """Return the labels that a query selects or groups by."""
    selected = re.findall(r"(\w+)(?:=~|!~|!=|=)\"", expression)
    grouped = re.findall(r"(?:by|without) \(([^)]*)\)", expression)
    return {*selected, *(name.strip() for names in grouped for name in names.split(","))}
