"""The options of long-running processes reach their settings."""

import pytest
from click.testing import CliRunner

import mcs
import mcs.app.agent
import mcs.app.cert_controller
import mcs.app.process
import mcs.app.scheduler
from mcs.adapters.process.source_commit import identify_build
from mcs.app.process import ProcessSettings
from mcs.app.webhook import WebhookSettings
from mcs.commands.agent import agent
from mcs.commands.cert_controller import cert_controller
from mcs.commands.scheduler import scheduler
from mcs.errors import BadName, BadSettings
from mcs.events.decisions import Policy
from mcs.settings import AgentSettings, LeaseSettings, SchedulerSettings

PROCESS = "--metrics-port 8080 --log-format json --log-level debug"
PLACE = (
    "--cluster c1 --target --namespace ns --domain example.com --refuse-while-away "
    "--webhook-url https://10.0.0.1:9443 --webhook-service svc --webhook-secret crt "
    "--kubeconfig file --context ctx"
)


@pytest.fixture
def called(monkeypatch):
    """Record the arguments that a command passes to its process, instead of running it."""
    found = []

    def note(*values, **named):
        found.extend([*values, *named.values()])

    monkeypatch.setattr(mcs.app.process, "run_process", lambda *_: None)
    monkeypatch.setattr(mcs.app.scheduler, "run_scheduler", note)
    monkeypatch.setattr(mcs.app.agent, "run_agent", note)
    monkeypatch.setattr(mcs.app.cert_controller, "run_cert_controller", note)
    return found


def invoke(command, *options):
    words = " ".join(options).split()
    CliRunner().invoke(command, words, catch_exceptions=False, standalone_mode=False)


def test_command_line_options_are_passed_to_the_scheduler_settings(called):
    words = (
        "--score spread --lost-after 11 --stuck-after 12 --backoff 13 --backoff-max 14 "
        "--snapshot-every 15 --keep 2 --log-limit 3 --grow-after 16 --grow-within 17 "
        "--reserve-after 18 --restart-after 0 --fair-sharing --weight a/ml=2 --weight b=1"
    )
    invoke(scheduler, words, PROCESS)
    policy = Policy(
        score="spread",
        lost_after_s=11,
        stuck_after_s=12,
        grow_after_s=16,
        grow_within_s=17,
        backoff_s=13,
        backoff_max_s=14,
        reserve_after_s=18,
        restart_after_s=0,
        fair_sharing=True,
        weights={"a/ml": 2},
    )
    _, settings, process = called
    assert settings == SchedulerSettings(
        policy=policy,
        snapshot_every_s=15,
        keep_s=7200,
        log_limit_bytes=3 * 2**20,
        build=identify_build(mcs.__version__),
    )
    assert process == ProcessSettings(metrics_port=8080, log_format="json", log_level="debug")


@pytest.mark.parametrize(
    ("words", "variable", "expected"),
    [
        ("", "", (True, False)),
        ("", "false", (False, False)),
        ("", "true", (False, True)),
        ("--no-fair-sharing", "true", (False, False)),
    ],
)
def test_the_scheduler_inherits_fair_sharing_only_without_the_option(
    called, monkeypatch, words, variable, expected
):
    monkeypatch.setenv("MCS_FAIR_SHARING", variable)
    invoke(scheduler, words, PROCESS)

    assert (called[1].inherits_fair_sharing, called[1].policy.fair_sharing) == expected


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("--hold-schema 19", "can hold only the schemas 10, 20, 21"),
        ("--hold-schema 10 --fair-sharing --weight a=2", "--fair-sharing or --weight"),
        ("--hold-schema 10 --restart-after 0", "does not support --restart-after"),
    ],
)
def test_the_scheduler_command_rejects_an_impossible_hold(called, words, message):
    with pytest.raises(BadSettings, match=message):
        invoke(scheduler, words)
    assert called == []


def test_the_scheduler_command_rejects_an_empty_policy_in_the_rehearse_option(called):
    with pytest.raises(BadSettings, match="'' is not a valid policy"):
        invoke(scheduler, "--rehearse=")
    assert called == []


def test_command_line_options_are_passed_to_the_agent_settings(called):
    words = (
        "--webhook-port 1234 --foreign-certificate --node-address 127.0.0.1 --node-port 2345 "
        "--joined-network c2 --joined-network c3 --heartbeat 2 --log-budget 7"
    )
    invoke(agent, words, PLACE, PROCESS)
    _, settings, webhook, process, servers, kubeconfig, context = called
    assert settings == AgentSettings(
        cluster="c1",
        roles=("target",),
        domain="example.com",
        lease=LeaseSettings(namespace="ns"),
        joined_networks=("c2", "c3"),
        heartbeat_s=2,
        build=identify_build(mcs.__version__),
    )
    assert webhook == WebhookSettings(
        url="https://10.0.0.1:9443",
        service="svc",
        port=1234,
        secret="crt",
        own_certificate=False,
        log_budget=7 * 2**20,
        refuse_while_away=True,
    )
    assert servers.address == "127.0.0.1"
    assert process.metrics_port == 8080
    assert (kubeconfig, context) == ("file", "ctx")


def test_command_line_options_are_passed_to_the_cert_controller_settings(called):
    invoke(cert_controller, PLACE, PROCESS)
    settings, webhook, process, kubeconfig, context = called
    assert (settings.cluster, settings.roles) == ("c1", ("target",))
    assert (webhook.service, webhook.own_certificate) == ("svc", True)
    assert process.log_format == "json"
    assert (kubeconfig, context) == ("file", "ctx")


def test_an_agent_rejects_an_empty_cluster_name(called):
    with pytest.raises(BadName):
        invoke(agent, "--cluster=")
    assert not called
