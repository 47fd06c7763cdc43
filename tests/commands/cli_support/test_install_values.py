"""`mcs install` reads values files and `--set`, and explains invalid values."""

import pytest

from mcs.commands.cli_support.install_values import read_values
from mcs.errors import BadSettings
from tests.install.given_values import parse_options
from tools.packaging.chart.__main__ import CHART


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_file_from_windows_is_read(tmp_path, encoding):
    path = tmp_path / "values.yaml"
    text = "agent:\r\n  clusterLabels: {since: 2026-01-02, 7: 3.0}\r\n  options:\r\n---\r\n"
    path.write_bytes(text.encode(encoding))

    assert read_values([str(path)], []) == {
        "agent": {"clusterLabels": {"since": "2026-01-02", "7": 3}, "options": {}}
    }


@pytest.mark.parametrize(
    ("data", "message"),
    [
        (b"agent: {}\nagent: {}", "line 2: the key agent is repeated"),
        (b"agent:\n\treplicas: 1", "not valid YAML: .*line 2"),
        (b"image: \xff", "not valid YAML"),
        (b"alerts=true", "must contain a map"),
        (b"agent.replicas: 1", "nested keys"),
        (b"agent: {options: {heartbeat: .nan}}", "at least 0.1"),
    ],
)
def test_an_invalid_file_is_explained(tmp_path, data, message):
    path = tmp_path / "values.yaml"
    path.write_bytes(data)

    with pytest.raises(BadSettings, match=message):
        read_values([str(path)], [])


@pytest.mark.parametrize(
    ("assignment", "message"),
    [
        ("agent.replcas=1", "Did you mean agent.replicas"),
        ("keep=7d", "Did you mean scheduler.options.keep"),
        ("scheduler.policy.lost-after=60", "Did you mean scheduler.policy.lostAfter"),
        ("scheduler.options.keep=5m", "scheduler.options.keep: .* minimum of 1h"),
        ("relay.options.clusterDns={dns}", "relay.options.clusterDns: "),
        ("scheduler.policy.score=prefer:a,b", "a comma in a value"),
        ("agent.clusterLabels=null", "set each of its values to null"),
        ("agent.options.pool=null", "set agent.nodePools.NAME to null"),
        ("agent.cluster=a", "name only the context of that cluster"),
    ],
)
def test_an_invalid_assignment_is_explained(assignment, message):
    with pytest.raises(BadSettings, match=message):
        parse_options(assignment, clusters=["c1", "c2"])


def test_a_flag_overrides_an_assignment_which_overrides_a_file():
    options = parse_options(
        "image=a:1,agent.reservablePercent=5",
        files=[str(CHART / "values.yaml")],
        reservable_percent=0,
    )

    assert (options.image, options.reservable_percent, options.nats_port) == ("a:1", 0, 4222)


def test_null_restores_the_default_policy():
    names = ("score", "lostAfter", "fairSharing", "weights.a")

    options = parse_options(*(f"scheduler.policy.{each}=null" for each in names))

    assert options.policy == {"score": "auto", "lost_after_s": 40, "weights": {"a": 1}}
