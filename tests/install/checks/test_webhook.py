"""A certificate of the webhook that is not renewed is reported before it expires."""

import pytest

from mcs.install.checks.catalogue import CLUSTER
from mcs.install.checks.check import Level, run_checks
from mcs.install.checks.cluster_facts import Webhook
from mcs.install.checks.webhook import WEBHOOK
from tests.install.checks.test_agent import facts, joined, problems


def test_a_certificate_that_was_not_renewed_is_a_warning():
    results = run_checks(WEBHOOK, facts(joined(), webhook=Webhook(days=3.0)), "c1")
    (found,) = [each for each in results if each.level is not Level.OK]

    assert (found.check, found.level) == ("webhook-certificate", Level.WARNING)
    assert found.problems[0].remedy == (
        "kubectl --context kind-c1 --namespace mcs-system rollout restart "
        "deployment/mcs-cert-controller"
    )


def test_a_call_of_the_webhook_without_an_answer_names_the_firewall():
    late = 'failed calling webhook "pods.x": Post "https://agent/mutate": context deadline exceeded'
    results = run_checks(CLUSTER, facts(joined(), election=late), "c1")
    (found,) = [each for each in results if each.level is not Level.OK]

    assert found.check == "election"
    assert "port 9443 (firewall" in found.problems[0].remedy


@pytest.mark.parametrize(
    ("check", "changed"),
    [
        ("lease", {"lease_age_s": 100.0}),
        ("webhook-authority", {"webhook": Webhook(trusted=False)}),
        ("webhook-service", {"webhook": Webhook(service="mcs-agent")}),
    ],
)
def test_a_webhook_that_nobody_serves_leaves_pods_at_home_if_they_may_stay(check, changed):
    found = problems(joined(), **changed)[check]

    assert "new elected pods run here or are refused" in found.text
