"""A source reports its `to.` labels before the pods that depend on them."""

import pytest

from mcs.errors import Unreachable
from mcs.events.observations import ObjectGone, ObjectObserved, ProxyObserved
from mcs.kubernetes.kinds import NAMESPACES, SERVICE_ACCOUNTS, SERVICES
from tests.support.observer_target import Target
from tools.polling import eventually

TO = "to.multicluster-scheduler/"


def reported(source):
    """Return the name and value of each report of consent, with None for a withdrawal."""
    events = source.published("capacity", ObjectObserved, ObjectGone)
    return [(each.name, getattr(each, "value", None)) for each in events if each.kind == "Consent"]


async def create(source, kind, name, **values):
    labels = {TO + target: value for target, value in values.items()}
    manifest = {"metadata": {"name": name, "labels": labels}}
    await source.cluster.create(kind, manifest, namespace="default" if kind.namespaced else "")


@pytest.mark.parametrize("relay", [True, False])
async def test_a_source_reports_its_labels_and_repeats_them_in_a_resync(relay):
    source = Target(roles=("source",), relay=relay)
    await create(source, NAMESPACES, "ml", c3="all", ALL="services", c4="typo", c5="enabled")
    await create(source, SERVICE_ACCOUNTS, "runner", c3="enabled")
    expected = [
        ("default/runner", '{"identity":["c3"]}'),
        ("ml", '{"services":["ALL","c3"],"identity":["c3"],"pods":["c5"]}'),
    ]
    if not relay:
        expected = [("ml", '{"pods":["ALL","c3","c5"]}')]

    async with source.running():
        await source.settled()
        source.observer.set_schema_version(7)
        await source.settled()
        source.observer.set_schema_version(8)
        await source.settled()

    assert sorted(reported(source)) == sorted(2 * expected)


async def test_a_target_stays_open_until_its_last_labeled_service_is_gone():
    source = Target(roles=("source",), relay=True)
    async with source.running():
        for name in ("a", "b"):
            await create(source, SERVICES, name, c3="enabled")
        await source.cluster.delete(SERVICES, "a", namespace="default")
        await source.settled()
        assert reported(source) == [("*", '{"services":["c3"]}')]

        await source.cluster.delete(SERVICES, "b", namespace="default")
        await source.settled()

    assert reported(source)[1:] == [("*", None)]


async def test_a_pod_is_reported_even_if_its_labels_cannot_be_confirmed():
    source, failed = Target(roles=("source",), relay=True), []

    async def fail_reads(request):
        if request.verb in {"get", "list"}:
            failed.append(request)
            raise Unreachable("connection refused")

    async def is_reported():
        return source.published("proxy", ProxyObserved)

    async with source.running():
        source.cluster.before = fail_reads
        await source.proxy("a")

        await eventually(is_reported)

    assert failed
