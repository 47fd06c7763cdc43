"""Tests that dry-run pods raise no false alarm if a namespace would admit real pods."""

import re

import pytest

from mcs.errors import Forbidden, Invalid, Unreachable
from mcs.install.checks.cluster_facts import PodRejection
from mcs.install.checks.collectors.admission import (
    find_elected_pod_admission_problem,
    find_pod_rejections,
)
from mcs.kubernetes.kinds import Pod, PodSpec, TolerationSpec
from mcs.names import PROVIDER, SCHEDULER_NAME, VIRTUAL_NODE_TAINT, Keys

MEMORY = {"1Mi": 1, "128Mi": 128}
TOLERATION = TolerationSpec(
    key=VIRTUAL_NODE_TAINT, operator="Equal", value=PROVIDER, effect="NoSchedule"
)
PROXY = PodSpec(scheduler_name=SCHEDULER_NAME, tolerations=(TOLERATION,))


class Namespace:
    """An API server whose namespace judges pods by ``judge(requests)``, which may raise. An elected
    pod may run there only without a webhook.
    """

    def __init__(self, judge, *, webhook=True):
        self._judge, self._webhook = judge, webhook

    async def create(self, kind, manifest, *, namespace, dry_run):
        assert (kind.name, dry_run) == ("Pod", True)
        self._judge(manifest["spec"]["containers"][0]["resources"]["requests"])
        elected = (
            manifest["metadata"]["annotations"].get(Keys().clustername_annotation) and self._webhook
        )
        return Pod(spec=PROXY if elected else PodSpec())


def anything(requests):
    """Accepts every pod."""


def at_least_16_mi(requests):
    """Simulate a LimitRange with a minimum, and a quota that requires a memory request."""
    if not requests:
        raise Forbidden("failed quota: q: must specify limits.memory", code=403)
    if MEMORY[requests["memory"]] < 16:
        raise Forbidden("minimum memory usage per Container is 16Mi, but request is 1Mi", code=403)


def defaults_only(requests):
    if requests:
        raise Invalid("requests are set by the administrator", code=422)


def refuses(error):
    def judge(requests):
        raise error

    return judge


USED_UP = Forbidden("exceeded quota: q, requested: pods=1, used: pods=3, limited: pods=3", code=403)
BROKEN = Unreachable('failed calling webhook "gone.policy.example": no answer', code=500)
OURS = 'failed calling webhook "pods.multicluster.admiralty.io": connection refused'
DRY = Invalid('admission webhook "x.example" does not support dry run', code=400)


@pytest.mark.parametrize(
    ("judge", "refusal"),
    [
        (anything, None),
        (at_least_16_mi, None),
        (defaults_only, None),
        (refuses(USED_UP), PodRejection(USED_UP.message, is_partial=True)),
        (refuses(BROKEN), PodRejection(BROKEN.message)),
        (refuses(DRY), None),
    ],
    ids=["open", "minimum", "defaults", "quota", "webhook", "dry run"],
)
async def test_the_admission_check_reports_a_namespace_only_if_it_would_reject_real_pods(
    judge, refusal
):
    assert (await find_pod_rejections(Namespace(judge), ["n"])).get("n") == refusal


@pytest.mark.parametrize(
    ("judge", "webhook", "problem"),
    [
        (anything, True, ""),
        (at_least_16_mi, True, ""),
        (refuses(USED_UP), True, ""),
        (refuses(BROKEN), True, ""),
        (refuses(Unreachable(OURS, code=500)), True, OURS),
        (anything, False, "the webhook did not turn the pod into a proxy"),
    ],
)
async def test_the_admission_check_with_an_elected_pod_reports_only_failures_of_the_mcs_webhook(
    judge, webhook, problem
):
    found = await find_elected_pod_admission_problem(Namespace(judge, webhook=webhook), "n", Keys())

    assert re.fullmatch(re.escape(problem), found)
