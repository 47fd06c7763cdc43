"""Tests that each obstacle to an installation is found by its own preflight check."""

import msgspec
import pytest

from mcs.install.checks.check import CheckSeverity, run_checks
from mcs.install.checks.preflight import PREFLIGHT_CHECKS, PreflightFacts

GOOD = PreflightFacts(context="kind-c1", version="v1.36.3", ahead_s=0.4, user="ann")


def problems(**changed):
    """Level, text and remedy of each problem, by check."""
    results = run_checks(PREFLIGHT_CHECKS, msgspec.structs.replace(GOOD, **changed), "kind-c1")
    return {
        result.check: (result.level, problem.text, problem.remedy)
        for result in results
        for problem in result.problems
    }


def test_a_suitable_cluster_passes():
    assert problems() == {}


@pytest.mark.parametrize("version", ["v1.29.9-gke.1", "v0.9", ""])
def test_an_old_kubernetes_is_refused(version):
    found = problems(version=version)

    assert list(found) == ["kubernetes-version"]
    assert "1.30" in found["kubernetes-version"][2]


@pytest.mark.parametrize("version", ["v1.30.0", "v1.30+", "v2.0"])
def test_a_recent_kubernetes_is_accepted(version):
    assert problems(version=version) == {}


@pytest.mark.parametrize(
    ("ahead_s", "level", "text"),
    [
        (95.0, CheckSeverity.WARNING, "95 s ahead of"),
        (-95.0, CheckSeverity.WARNING, "95 s behind"),
        (-7200.0, CheckSeverity.ERROR, "7,200 s behind"),
    ],
)
def test_a_wrong_clock_is_reported(ahead_s, level, text):
    found = problems(ahead_s=ahead_s)

    assert list(found) == ["clock"]
    assert found["clock"][0] is level
    assert text in found["clock"][1]


def test_missing_permissions_are_listed_with_the_command_that_grants_them():
    found = problems(denied=tuple(f"create {kind}" for kind in "abcdefg"))

    assert list(found) == ["rights"]
    _, text, remedy = found["rights"]
    assert "ann may not create a, create b, create c, create d, create e and 2 more" in text
    assert remedy == (
        "kubectl --context kind-c1 create clusterrolebinding mcs-installer "
        "--clusterrole=cluster-admin --user=ann"
    )


def test_a_terminating_namespace_blocks_the_installation():
    found = problems(terminating=("mcs-system",))

    assert list(found) == ["namespaces"]
    assert "namespace/mcs-system" in found["namespaces"][2]


def test_if_the_api_server_is_unreachable_the_preflight_checks_report_no_other_problem():
    found = problems(error="connection refused", version="", terminating=("mcs-system",))

    assert list(found) == ["api-server"]
