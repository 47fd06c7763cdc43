"""Tests for the checks of the admission webhook."""

import pytest

from mcs.install.checks.catalogue import CLUSTER_CHECKS
from mcs.install.checks.check import CheckSeverity, run_checks
from mcs.install.checks.cluster_facts import WebhookFacts
from mcs.install.checks.webhook import WEBHOOK_CHECKS
from tests.support.installation_facts import facts, joined, problems


def test_a_certificate_that_was_not_renewed_is_a_warning():
    results = run_checks(
        WEBHOOK_CHECKS, facts(joined(), webhook=WebhookFacts(days_until_expiry=3.0)), "c1"
    )
    (found,) = [each for each in results if each.level is not CheckSeverity.OK]

    assert (found.check, found.level) == ("webhook-certificate", CheckSeverity.WARNING)
    assert found.problems[0].remedy == (
        "kubectl --context kind-c1 --namespace mcs-system rollout restart "
        "deployment/mcs-cert-controller"
    )


def test_a_webhook_for_queries_without_a_secret_path_is_reported():
    found = problems(joined(), webhook=WebhookFacts(lacks_query_secret=True))

    assert list(found) == ["webhook-queries"]
    assert found["webhook-queries"].warning


def test_a_webhook_timeout_suggests_opening_the_firewall():
    late = 'failed calling webhook "pods.x": Post "https://agent/mutate": context deadline exceeded'
    results = run_checks(CLUSTER_CHECKS, facts(joined(), election_problem=late), "c1")
    (found,) = [each for each in results if each.level is not CheckSeverity.OK]

    assert found.check == "election"
    assert "firewall from the API server to the agent's pods, port 9443" in found.problems[0].remedy


@pytest.mark.parametrize(
    ("check", "changed"),
    [
        ("lease", {"lease_age_s": 100.0}),
        ("webhook-authority", {"webhook": WebhookFacts(trusted=False)}),
        ("webhook-service", {"webhook": WebhookFacts(service="mcs-agent")}),
    ],
)
def test_a_webhook_outage_is_reported_with_its_effect_on_elected_pods(check, changed):
    found = problems(joined(), **changed)[check]

    assert "new elected pods run locally or are rejected" in found.text


def test_the_timeout_parameter_in_a_webhook_url_does_not_suggest_a_firewall():
    error = 'Post "https://agent/mutate?timeout=10s": x509: certificate has expired'

    assert "firewall" not in problems(joined(), election_problem=error)["election"].remedy


def test_a_cluster_that_is_switched_off_is_not_reported_as_a_broken_webhook():
    found = problems(joined(), is_switched_off=True, election_problem="not a proxy")

    assert list(found) == ["switched-on"]
    assert found["switched-on"].remedy == "mcs cluster on kind-c1"
