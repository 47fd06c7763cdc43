"""The facts of a healthy installation, and the problems that checks find in facts."""

import msgspec

from mcs.install.checks.catalogue import CLUSTER_CHECKS
from mcs.install.checks.check import CheckSeverity, run_checks
from mcs.install.checks.cluster_facts import ClusterFacts, VirtualNodeFacts, WebhookFacts
from mcs.names import DEFAULT_DOMAIN, OPEN_NAMESPACE
from tests.log_builder import World, node

REACHED = VirtualNodeFacts(address="10.0.0.1:10250")


def joined():
    world = World()
    world.join("c1", node())
    world.join("c2", node())
    return world


def facts(world, **changed):
    good = ClusterFacts(
        name="c1",
        context="kind-c1",
        version="v1.36.3",
        state=world.state,
        configured_name="c1",
        domain=DEFAULT_DOMAIN,
        domains={"c1": DEFAULT_DOMAIN, "c2": DEFAULT_DOMAIN},
        lease_age_s=1.0,
        webhook=WebhookFacts(),
        virtual_nodes={"c1": REACHED, "c2": REACHED},
        labels={"default": OPEN_NAMESPACE, "other": {}},
    )
    return msgspec.structs.replace(good, **changed)


def problems(world, **changed):
    results = run_checks(CLUSTER_CHECKS, facts(world, **changed), "c1")
    return {each.check: each.problems[0] for each in results if each.level is not CheckSeverity.OK}
