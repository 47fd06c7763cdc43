"""The reference tables list every setting, annotation and metric."""

import re

import click
import pytest

from mcs.commands.agent import agent
from mcs.commands.relay import relay
from mcs.commands.scheduler import scheduler
from mcs.names import (
    NAMESPACE_ENABLED,
    NAMESPACE_LABEL,
    SOURCE_LABELS,
    STORAGE_LABELS,
    TARGET_LABELS,
    Keys,
)
from mcs.networking.cilium_policies import NETWORK_PLUGIN_ANNOTATION
from tests.docs.cli_reference import read_settings
from tests.docs.pages import ROOT, code, read_page, table
from tools.packaging.chart.values import build_values

PROCESSES = {"scheduler": scheduler, "agent": agent, "relay": relay}


def list_value_names(values, prefix=""):
    for value in values:
        yield prefix + value.name
        yield from list_value_names(value.parts, f"{prefix}{value.name}.")


@pytest.mark.parametrize(("value", "flag", "default"), read_settings())
def test_a_documented_setting_has_the_default_of_its_option(value, flag, default):
    command = PROCESSES[value.partition(".")[0]]
    (option,) = (each for each in command.params if flag in each.opts)
    context = click.Context(command)
    actual = option.to_info_dict()["default"]

    if default == "Unset":
        assert actual in (None, "", ())
    elif option.multiple:
        assert f"Default: {default}." in option.help
    else:
        assert option.type(default, option, context) == actual


def test_every_documented_setting_is_a_value_of_the_chart():
    assert {value for value, _, _ in read_settings()} <= set(list_value_names(build_values()))


def test_every_policy_value_and_every_duration_is_a_documented_setting():
    values, flags, _ = zip(*read_settings(), strict=True)
    policy = {each for each in list_value_names(build_values()) if ".policy." in each}
    durations = {
        option.opts[0]
        for command in PROCESSES.values()
        for option in command.params
        if option.type.name == "duration"
    }

    assert policy and policy <= set(values)
    assert durations and durations <= set(flags)


def test_every_annotation_and_label_key_that_mcs_uses_is_documented():
    keys = Keys()
    known = {
        getattr(keys, name) for name, value in vars(Keys).items() if isinstance(value, property)
    }
    text = read_page("reference/annotations.md")

    assert {code(row[0]) for row in table(text)} - {
        NETWORK_PLUGIN_ANNOTATION,
        f"{NAMESPACE_LABEL}={NAMESPACE_ENABLED}",
        f"{SOURCE_LABELS}CLUSTER={NAMESPACE_ENABLED}",
        f"{TARGET_LABELS}CLUSTER",
        f"{STORAGE_LABELS}CLUSTER={NAMESPACE_ENABLED}",
        "multicluster-scheduler/created-for",
        keys.key("nodepool"),
    } == known
    assert f"`{NAMESPACE_LABEL}={NAMESPACE_ENABLED}`" in text


def test_every_metric_is_documented():
    code_names = {
        name
        for path in (ROOT / "mcs").rglob("*.py")
        for name in re.findall(r"\"(mcs_[a-z_]+)\"", path.read_text())
    }
    rows = table(read_page("reference/metrics.md"))

    assert {code(row[0]).removesuffix("_total") for row in rows} == code_names
