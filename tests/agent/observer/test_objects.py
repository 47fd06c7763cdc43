"""Tests for the reporting of the objects that delegates may reference."""

from mcs.events.observations import ObjectGone, ObjectObserved
from mcs.kubernetes.kinds import CLAIMS, NAMESPACES, PRIORITY_CLASSES, ROLES, SERVICE_ACCOUNTS
from tests.agent.observer.observed_objects import ENABLED, Cluster


def opened(*clusters):
    return {f"from.multicluster-scheduler/{name}": "enabled" for name in clusters}


async def test_the_observer_reports_only_objects_that_delegates_are_allowed_to_reference():
    made = Cluster()
    await made.create(NAMESPACES, "ci", labels=ENABLED)
    await made.create(NAMESPACES, "private")
    for namespace in ("ci", "private"):
        for name in ("default", "build"):
            await made.create(SERVICE_ACCOUNTS, name, namespace)
    await made.create(CLAIMS, "own", "ci")
    await made.create(CLAIMS, "shared", "ci", labels=opened("c3", "c1"))
    await made.create(PRIORITY_CLASSES, "high", fields={"value": 1000})
    polite = {"value": -5, "preemptionPolicy": "Never", "globalDefault": True}
    await made.create(PRIORITY_CLASSES, "polite", fields=polite)
    async with made.running():
        pass

    assert made.reported() == {
        "Namespace ci/ci=",
        "ServiceAccount ci/build=",
        "PersistentVolumeClaim ci/shared=c1,c3",
        "PriorityClass /high=1000",
        "PriorityClass /polite=-5;Never;default",
    }


async def test_the_observer_reports_no_rbac_role_except_the_one_named_mcs_results():
    made = Cluster()
    await made.create(NAMESPACES, "ci", labels=ENABLED)
    for name in ("admin", "mcs-results"):
        await made.create(ROLES, name, "ci")
    async with made.running():
        pass

    assert made.reported() == {"Namespace ci/ci=", "Role ci/mcs-results="}


async def test_the_observer_reports_each_change_to_an_object_once():
    made = Cluster()
    await made.create(NAMESPACES, "ci", labels=ENABLED)
    await made.create(CLAIMS, "data", "ci")
    async with made.running():
        await made.create(SERVICE_ACCOUNTS, "build", "ci")
        await made.change(SERVICE_ACCOUNTS, "build", "ci", labels={"a": "b"})
        await made.change(CLAIMS, "data", "ci", labels=opened("ALL", "c1"))
        await made.settled()
        assert made.reported() == {
            "Namespace ci/ci=",
            "ServiceAccount ci/build=",
            "PersistentVolumeClaim ci/data=ALL",
        }

        await made.change(CLAIMS, "data", "ci", labels=dict.fromkeys(opened("ALL", "c1")))
        await made.cluster.delete(SERVICE_ACCOUNTS, "build", namespace="ci")
        await made.settled()

    assert made.reported() == {"Namespace ci/ci="}
    assert len(made.published("capacity", ObjectObserved, ObjectGone)) == 5


async def test_objects_are_reported_only_while_their_namespace_is_opted_in():
    made = Cluster()
    await made.create(NAMESPACES, "ci")
    await made.create(SERVICE_ACCOUNTS, "build", "ci")
    async with made.running():
        assert made.reported() == set()

        await made.change(NAMESPACES, "ci", labels=ENABLED)
        await made.settled()
        assert made.reported() == {"Namespace ci/ci=", "ServiceAccount ci/build="}

        await made.change(NAMESPACES, "ci", labels={"multicluster-scheduler": None})
        await made.create(SERVICE_ACCOUNTS, "later", "ci")
        await made.settled()
        assert made.reported() == set()


async def test_the_observer_stops_tracking_freed_resource_quota_when_a_namespace_opts_out():
    made = Cluster()
    await made.create(NAMESPACES, "ci", labels=ENABLED)
    async with made.running():
        made.observer.objects.on_quota_freed("ci")
        assert "ci" in made.observer.objects._freed

        await made.change(NAMESPACES, "ci", labels={"multicluster-scheduler": None})
        await made.settled()
        made.observer.objects.on_quota_freed("ci")

        assert not made.observer.objects._freed


async def test_a_resync_reports_every_object_again():
    made = Cluster()
    await made.create(NAMESPACES, "ci", labels=ENABLED)
    async with made.running():
        await made.clock.advance(60)
        assert made.observer.request_resync("capacity")
        await made.settled()

    assert len(made.published("capacity", ObjectObserved)) == 2
