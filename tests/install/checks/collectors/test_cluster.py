"""Tests that `mcs check` compares the webhook configuration with the cluster's own options."""

import msgspec
import pytest

from mcs.deployment.kinds import get_kind_of_manifest
from mcs.deployment.manifests import build_agent_objects
from mcs.deployment.workloads import DeploymentSettings
from mcs.install.checks.cluster_facts import ClusterFacts
from mcs.install.checks.collectors.cluster import collect_cluster_facts
from mcs.install.checks.collectors.preflight import SELF_SUBJECT_REVIEWS
from mcs.kubernetes.kinds import WEBHOOKS
from mcs.testing.api_server.cluster import MemoryCluster
from tests.log_builder import World, node
from tests.support.installation_facts import joined, problems

SETTINGS = DeploymentSettings(image="", namespace="mcs-system", nats="")


class StillClock:
    def now(self):
        return 1_800_000_000.0


class Cluster(MemoryCluster):
    """An in-memory cluster that also responds to SelfSubjectReviews."""

    async def create(self, kind, manifest, **options):
        if kind is SELF_SUBJECT_REVIEWS:
            return msgspec.convert({"metadata": {"name": "r"}}, SELF_SUBJECT_REVIEWS.type)
        return await super().create(kind, manifest, **options)


@pytest.mark.parametrize(
    ("name", "options", "differs"),
    [
        ("c1", {}, False),
        ("c1", {"refuse_while_away": True}, False),
        ("c1", {"cluster": "c9"}, True),
        ("", {}, False),  # The cluster has not joined.
    ],
    ids=["as usual", "refuses pods while mcs is away", "of another cluster", "not joined"],
)
async def test_a_webhook_configuration_is_reported_if_mcs_could_not_have_generated_it(
    name, options, differs
):
    world = World()
    world.join("c1", node())
    cluster = Cluster("c1", StillClock())
    made = build_agent_objects(SETTINGS, **{"cluster": "c1"} | options)
    (hooks,) = (each for each in made if each["kind"] == WEBHOOKS.name)
    await cluster.create(WEBHOOKS, hooks)

    known = ClusterFacts(name=name, state=world.state)
    facts = await collect_cluster_facts(cluster, StillClock(), lambda _: 9.0, known)

    assert not facts.error
    assert facts.webhook.differs is differs


@pytest.mark.parametrize("options", [{}, {"own_certificate": False}, {"query_groups": ["ml"]}])
async def test_an_unchanged_installation_has_no_differences(options):
    cluster = Cluster("c1", StillClock())
    for each in build_agent_objects(SETTINGS, cluster="c1", **options):
        namespace = each["metadata"].get("namespace", "")
        await cluster.create(get_kind_of_manifest(each), each, namespace=namespace)

    facts = await collect_cluster_facts(cluster, StillClock(), lambda _: 9.0, ClusterFacts())

    assert (facts.error, facts.differences) == ("", ())


@pytest.mark.parametrize(
    ("optional", "mandatory", "warns"), [("/a", "/a", True), ("/a", "/b", False), ("", "", False)]
)
async def test_only_a_token_that_all_webhooks_share_is_reported(optional, mandatory, warns):
    cluster = Cluster("c1", StillClock())
    made = build_agent_objects(SETTINGS, cluster="c1")
    (hooks,) = (each for each in made if each["kind"] == WEBHOOKS.name)
    for hook in hooks["webhooks"]:
        token = mandatory if hook["failurePolicy"] == "Fail" else optional
        hook["clientConfig"]["service"]["path"] = f"/mutate{token}"
    await cluster.create(WEBHOOKS, hooks)

    facts = await collect_cluster_facts(cluster, StillClock(), lambda _: 9.0, ClusterFacts())

    assert ("webhook-secret" in problems(joined(), webhook=facts.webhook)) is warns
