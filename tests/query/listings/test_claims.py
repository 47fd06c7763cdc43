"""The list of claims joins the reports of sources and targets."""

import pytest

from mcs.events import subjects
from mcs.events.observations import OperatorAction
from mcs.query.listings.claims import ClaimRow, list_claims
from tests.log_builder import GIB, World, node
from tests.support.volume_reports import claim, guest, lose, only_on, report, store


@pytest.fixture
def world():
    world = World()
    for name in ("c1", "c2", "c3"):
        world.join(name, node())
    return world


def summarize(world, **filters):
    return [(row.name, row.status, row.cluster) for row in list_claims(world.state, **filters)]


def test_a_remote_claim_has_the_capacity_class_and_zone_of_its_guest_claim(world):
    store(world, "data", capacity=2 * GIB, affinity=only_on("topology.gke.io/zone", "a", "b"))

    assert list_claims(world.state) == [
        ClaimRow(
            source="c1",
            namespace="default",
            name="data",
            status="Remote",
            cluster="c2",
            size=2 * GIB,
            storage_class="standard",
            topology="zone=a|b",
            guest="mcs-c1-data",
        )
    ]


def test_claims_without_a_reported_guest_claim(world):
    world.capacity(
        "c1",
        claim("a"),
        claim("b", "local"),
        claim("c", "held", "c2"),
        claim("d", "remote", "c2"),
        report("SourceClaim", "malformed", [], "default"),
    )

    assert summarize(world) == [
        ("a", "New", ""),
        ("b", "Local", "c1"),
        ("c", "Held", "c2"),
        ("d", "VolumeMissing", "c2"),
    ]


def test_a_volume_is_not_missing_while_the_reports_of_its_target_have_a_gap(world):
    world.capacity("c1", claim("data", "remote", "c2"))
    world.observe("c2", subjects.CAPACITY, guest("data"), number=99)

    assert summarize(world) == [("data", "Remote", "c2")]


def test_only_an_unclaimed_guest_that_may_have_data_is_retained(world):
    world.capacity("c2", *(guest(each, each) for each in ("abandoned", "created", "open", "used")))

    assert [row[1] for row in summarize(world)] == ["Unused", "Unused", "Retained", "Retained"]


def test_a_guest_claim_with_another_uid_does_not_have_the_data(world):
    store(world, "data", uid="other")

    assert summarize(world) == [("data", "VolumeMissing", "c2"), ("data", "Retained", "c2")]


def test_a_claim_that_names_the_guest_claim_of_another_source_shows_nothing_of_it(world):
    world.capacity("c2", guest("data", source="c3"))
    world.capacity("c1", claim("data", "remote", "c2", source="c3"))

    (row,) = list_claims(world.state, source="c1")
    assert (row.status, row.storage_class) == ("VolumeMissing", "")
    assert summarize(world, source="c3") == [("data", "Retained", "c2")]


def test_claims_stay_listed_when_a_cluster_is_lost_and_removed(world):
    store(world, "in", "c2")
    store(world, "out", "c3", source="c2")

    lose(world, "c2")
    assert summarize(world) == [("in", "ClusterLost", "c2"), ("out", "Remote", "c3")]

    world.command(id="1", verb=OperatorAction.REMOVE, cluster="c2")
    world.cycle()
    assert summarize(world) == [("in", "ClusterRemoved", "c2"), ("out", "Retained", "c3")]
    assert "may still have the claim" in list_claims(world.state, cluster="c3")[0].reason


def test_a_claim_that_is_not_bound_to_the_volume_that_it_names_shows_nothing_of_it(world):
    store(world, "data")
    world.capacity("c1", claim("data", "remote", "c2", problem="not bound"))

    rows = [(row.status, row.guest) for row in list_claims(world.state)]
    assert rows == [("Unusable", ""), ("Retained", "mcs-c1-data")]
