"""Reasons in words, as users read them in conditions, Events and tables."""

import pytest

from mcs.events.decisions import (
    Exclusion,
    Fits,
    GroupExceedsCycleBudget,
    GroupIncomplete,
    GroupTooLarge,
    Insufficient,
    TerminationCause,
)
from mcs.events.forecasts import Forecast, NoForecastCause
from mcs.lifecycle.reason_text import (
    format_deferral,
    format_forecast,
    format_reason,
    format_verdict,
)
from tests.decisions.placements import deferred
from tests.log_builder import excluded


@pytest.mark.parametrize(
    ("verdict", "words"),
    [
        (Fits(), "fits, in a later cycle"),
        (Insufficient(resource="cpu"), "not enough cpu on any one node"),
        (excluded("cluster-lost"), "cluster lost"),
        (excluded("untolerated-taint", "gpu"), "untolerated taint (gpu)"),
        (excluded("backing-off", "QuotaExceeded"), "backing off (QuotaExceeded)"),
        (
            excluded("missing-object", "ServiceAccount ci/build"),
            (
                "missing object (ServiceAccount ci/build): create it in c2 with the label "
                "from.multicluster-scheduler/c1=enabled"
            ),
        ),
        (
            excluded("missing-in-its-own-cluster", "Secret ci/a of c1"),
            "missing in its own cluster (Secret ci/a of c1): create it in c1",
        ),
        (
            excluded("namespace-not-enabled", "ci"),
            (
                "namespace not enabled (ci): create it in c2 if it is missing, and label it "
                "multicluster-scheduler=enabled and from.multicluster-scheduler/c1=enabled"
            ),
        ),
        (
            excluded("results-not-accepted", "ci"),
            (
                "results not accepted (ci): apply the output of "
                "`mcs manifests argo --namespace ci` in c2"
            ),
        ),
        (GroupTooLarge(), "not enough capacity for the whole group"),
    ],
)
def test_each_verdict_has_the_expected_text(verdict, words):
    assert format_verdict(verdict, "c2", "c1") == words


def test_every_reason_has_its_own_text():
    words = [format_reason(each) for enum in (Exclusion, TerminationCause) for each in enum]

    assert all(text.replace(" ", "").isalpha() for text in words)
    assert format_reason(TerminationCause.PROXY_DELETED) == "proxy deleted"


def test_the_message_for_a_pod_pinned_to_an_unknown_cluster_lists_the_known_clusters():
    elsewhere = excluded("pinned-elsewhere", "c9")
    event = deferred(c1=elsewhere, c2=elsewhere, c9=excluded("no-such-target-cluster"))

    assert format_deferral(event) == (
        "no cluster takes the pod: c9: no such target cluster: set the clustername annotation to "
        "another cluster in this list; c1: pinned elsewhere (c9); c2: pinned elsewhere (c9)"
    )


def test_a_deferral_gives_the_reason_of_each_cluster_in_order_of_names():
    event = deferred(c2=excluded("cluster-cordoned"), c1=Insufficient(resource="cpu"))

    assert format_deferral(event) == (
        "no cluster takes the pod: c1: not enough cpu on any one node; c2: cluster cordoned"
    )
    assert format_deferral(deferred()) == "no cluster has joined the federation"


@pytest.mark.parametrize(
    ("group", "words"),
    [
        (
            GroupIncomplete(size=8),
            (
                "its group waits for members: 8 are placed together, or none. "
                "If no more pods appear, run `mcs why a -n default`"
            ),
        ),
        (GroupExceedsCycleBudget(), "its group is too large to be placed at once"),
    ],
)
def test_a_pod_deferred_because_of_its_group_shows_only_the_groups_reason(group, words):
    assert format_deferral(deferred(group=group), "a") == words


@pytest.mark.parametrize(
    ("forecast", "text"),
    [
        (Forecast(likely_s=41, within_s=601), "about 50 s, within 11 min"),
        (Forecast(likely_s=1201, within_s=7201), "about 25 min, within 3 h"),
        (Forecast(likely_s=200_000), "about 3 days, or much later"),
        (Forecast(cause=NoForecastCause.CANNOT_START), "would not start"),
    ],
)
def test_a_forecast_is_rounded_up(forecast, text):
    assert text in format_forecast(forecast)
