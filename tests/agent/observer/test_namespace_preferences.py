"""Tests that pods inherit the cluster preference of their namespace."""

import contextlib
import re

from mcs.agent.observer.namespace_preferences import NamespacePreferences
from mcs.events.observations import ProxyObserved
from mcs.kubernetes.kinds import EVENTS, NAMESPACES
from mcs.runtime.event_recorder import EventRecorder
from mcs.runtime.informers.namespaces import NamespaceInformer
from tests.docs.pages import read_page
from tests.support.members import KEYS, running
from tests.support.observer_target import Target

FAST = {"matchExpressions": [{"key": "disk", "operator": "In", "values": ["ssd"]}]}


@contextlib.asynccontextmanager
async def preferring(text):
    """Run a source whose `default` namespace has this `prefer` annotation."""
    parts = []

    def preferences(cluster, clock):
        parts.extend((NamespaceInformer(cluster, clock), EventRecorder(cluster, clock)))
        return NamespacePreferences(*parts, KEYS)

    source = Target(preferences=preferences)
    stated = {"metadata": {"annotations": {KEYS.preferred_targets_annotation: text}}}
    await source.cluster.patch(NAMESPACES, "default", stated)
    async with running(*parts), source.running():
        yield source


def weights(proxy):
    """Return the weight of each cluster preference of a proxy, by label value."""
    return {each.term.labels[0].values[0]: each.weight for each in proxy.constraints.preferred}


async def test_the_preference_of_the_namespace_is_combined_with_the_preferences_of_each_pod():
    (example,) = re.findall(
        rf"annotate namespace default {KEYS.preferred_targets_annotation}=(\S+)",
        read_page("workloads/choose-clusters.md"),
    )
    terms = [{"weight": 5, "preference": FAST}]
    stated = {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": terms}}
    async with preferring(example) as source:
        await source.proxy("silent")
        await source.proxy("choosy", {"affinity": stated})
        await source.settled()

    proxies = {each.name: weights(each) for each in source.published("proxy", ProxyObserved)}
    assert proxies == {
        "silent": {"kind-c1": 200, "kind-c2": 100},
        "choosy": {"kind-c1": 210, "kind-c2": 105, "ssd": 5},
    }


async def test_a_malformed_preference_is_ignored_with_a_warning_on_each_pod():
    async with preferring("On Prem") as source:
        await source.proxy("a")
        await source.settled()
        await source.clock.advance(1)
        events = (await source.cluster.list(EVENTS)).items

    assert [weights(each) for each in source.published("proxy", ProxyObserved)] == [{}]
    (event,) = events
    assert event.reason == "InvalidPreference"
    assert event.message.startswith(
        f"annotation {KEYS.preferred_targets_annotation} of namespace default is ignored: "
        "'On Prem' is not a valid cluster name"
    )
