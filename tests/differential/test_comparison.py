"""The comparison accepts an elected workload only if it is not worse off than the plain one."""

import pytest

from tests.differential.cases import Workload
from tests.differential.comparison import Outcome, list_shortfalls, list_violations, summarize_pods
from tests.differential.pod_history import WatchedPod
from tests.differential.workloads import KEYS

PENDING = Outcome()
LOCAL = Outcome(runs=(("a", "c1"),), started=1)
REMOTE = Outcome(runs=(("a", "c2"),), started=1)
TWO = Outcome(runs=(("a", "c1"), ("b", "c2")), started=2)
SUCCEEDED = Outcome(runs=(("a", "c1"),), started=1, succeeded=1)
CRASHED = Outcome(runs=(("a", "c1"),), started=1, failed=1)
REJECTED = Outcome(failed=1)
REFUSED = Outcome(refusal="403: exceeded quota")


@pytest.mark.parametrize(
    ("plain", "elected"),
    [
        (LOCAL, LOCAL),
        (LOCAL, REMOTE),
        (PENDING, PENDING),
        (PENDING, REMOTE),
        (CRASHED, CRASHED),
        (REJECTED, REJECTED),
        (REJECTED, REMOTE),
        (REFUSED, REFUSED),
    ],
)
def test_an_equal_or_better_outcome_is_accepted(plain, elected):
    assert list_shortfalls(Workload(), plain, elected) == []
    assert list_violations(Workload(), elected) == []


@pytest.mark.parametrize(
    ("plain", "elected"),
    [
        (LOCAL, PENDING),
        (LOCAL, REFUSED),
        (LOCAL, REJECTED),
        (TWO, REMOTE),
        (SUCCEEDED, REMOTE),
        (CRASHED, REMOTE),
        (REJECTED, PENDING),
        (REFUSED, PENDING),
        (REFUSED, LOCAL),
    ],
)
def test_a_worse_outcome_is_a_difference(plain, elected):
    assert list_shortfalls(Workload(), plain, elected)


def test_a_pod_may_stay_pending_only_if_its_rules_exclude_the_source():
    assert not list_shortfalls(Workload(rule="pin", rule_clusters=("c2",)), LOCAL, PENDING)
    assert list_shortfalls(Workload(rule="pin", rule_clusters=("c1",)), LOCAL, PENDING)
    assert list_shortfalls(Workload(rule="NotIn", rule_clusters=("c2",)), LOCAL, PENDING)


@pytest.mark.parametrize(
    ("rule", "clusters"), [("pin", ("c1",)), ("In", ("c1", "c3")), ("NotIn", ("c2",))]
)
def test_a_run_in_an_excluded_cluster_is_a_difference(rule, clusters):
    violations = list_violations(Workload(rule=rule, rule_clusters=clusters), REMOTE)

    assert violations == ["a pod ran in c2, which its rules exclude"]


def test_a_replacement_for_a_started_pod_is_a_difference():
    assert list_violations(Workload(replicas=1), TWO) == ["2 pods started for 1 replicas"]


def build_started_pod(cluster, uid, node, proxy_uid=None):
    metadata = {"uid": uid, "labels": {KEYS.proxy_uid_label: proxy_uid} if proxy_uid else {}}
    manifest = {"metadata": metadata, "spec": {"nodeName": node}, "status": {"phase": "Running"}}
    return WatchedPod(cluster, manifest, has_started=True)


def test_a_proxy_and_its_delegate_count_as_one_start():
    pods = [build_started_pod("c1", "a", "mcs-c2"), build_started_pod("c2", "d", "node", "a")]

    assert summarize_pods(pods, "") == REMOTE


def test_a_proxy_that_looks_started_without_a_started_delegate_is_pending():
    assert summarize_pods([build_started_pod("c1", "a", "mcs-c2")], "") == PENDING


def test_a_pod_that_starts_both_locally_and_remotely_is_a_difference():
    pods = [build_started_pod("c1", "a", "node"), build_started_pod("c2", "d", "node", "a")]

    assert list_violations(Workload(), summarize_pods(pods, "")) == ["a pod started 2 times"]


@pytest.mark.parametrize("group", ["gang", "one", "inferred"])
def test_a_group_must_start_if_all_plain_pods_start(group):
    workload = Workload(group=group, replicas=2)

    assert list_shortfalls(workload, TWO, REMOTE)
    assert bool(list_shortfalls(workload, LOCAL, PENDING)) == (group == "one")
    scaled_up = Outcome(started=2, used_unknown_autoscaler=True)
    assert bool(list_shortfalls(workload, scaled_up, PENDING)) == (group != "gang")
    assert bool(list_shortfalls(workload, TWO, TWO)) == (group != "inferred")


def test_only_a_group_may_restart_in_another_cluster():
    runs = (("a", "c1"), ("b", "c2"), ("c", "c2"))
    restarted = Outcome(runs=runs, started=2, evicted=frozenset("a"))
    gang = Workload(group="gang", replicas=2)

    assert list_violations(gang, restarted) == list_shortfalls(gang, TWO, restarted) == []
    assert list_violations(Workload(replicas=2), restarted)
