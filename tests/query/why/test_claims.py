"""`mcs why` says where a pod's claims are, and what to do if they keep it Pending."""

import pytest

from mcs.events.observations import ObjectObserved, OperatorAction
from mcs.query.listings.pods import list_pods
from mcs.query.pods.references import PodOrWorkload
from mcs.query.why.answers import answer_in_namespace
from tests.decisions.volume_world import VolumeWorld
from tests.log_builder import GIB, World, node, pod, proxy
from tests.support.partial_groups import SET
from tests.support.volume_reports import claim, consent, lose, mounts, offer_storage, only_on, store


@pytest.fixture
def world():
    world = World()
    world.join("c1", node(cpu=8000))
    world.join("c2", node("n1", labels={"zone": "a"}), node("n2", labels={"zone": "b"}))
    world.join("c3", node())
    store(world, "data", affinity=only_on("zone", "a"))
    return world


def explain(world, *claims, **fields):
    world.proxies("c1", proxy(name="p", dependencies=mounts(*claims), **fields))
    world.cycle()
    return answer_in_namespace(world.state, "c1", PodOrWorkload(namespace="default", name="p")).pod


def test_a_placed_pod_names_the_cluster_of_each_claim(world):
    world.capacity("c1", consent("c2"), claim("new"))
    offer_storage(world, "c2")

    answer = explain(world, "data", "new")

    assert answer.details == (
        "Its claim data is stored in c2 (zone=a), so the pod can run only there.",
        "Its claim new is getting a volume in c2, where all pods that mount the claim will run.",
    )
    assert [row.guest for row in answer.claims] == ["mcs-c1-data", ""]


def test_a_pod_waits_for_the_node_of_its_volume(world):
    world.capacity("c2", pod("busy", "n1", 1000))

    answer = explain(world, "data")

    assert (answer.clusters[0].cluster, answer.clusters[0].result) == ("c2", "Full")
    assert "is stored in c2 (zone=a)" in answer.details[0]


def test_a_pod_is_compared_only_with_the_nodes_in_the_cluster_of_its_volume(world):
    assert "the largest node in c2 has 1" in explain(world, "data", cpu=2000).summary


def test_a_volume_whose_node_is_gone_is_not_blamed_on_the_pod(world):
    store(world, "data", affinity=only_on("zone", "gone"))

    assert "can mount the volume" in explain(world, "data").advice[0]


def test_a_new_claim_without_consent_names_the_label(world):
    world.capacity("c1", claim("new"))

    assert "kubectl label namespace default" in explain(world, "new").details[0]


def test_shared_storage_does_not_conflict_with_a_remote_claim(world):
    label = ObjectObserved(
        kind="PersistentVolumeClaim", name="nfs", namespace="default", value="c1"
    )
    world.capacity("c1", claim("nfs", "local"))
    world.capacity("c2", label, pod("busy", "n1", 1000))

    assert "nfs is shared storage" in explain(world, "data", "nfs").details[1]


def remove(world):
    world.command(id="1", verb=OperatorAction.REMOVE, cluster="c2")
    world.cycle()


@pytest.mark.parametrize(
    ("change", "cause", "remedy"),
    [
        (lambda w: store(w, "more", "c3"), "data is in c2, more is in c3", "Copy the data"),
        (lambda w: w.capacity("c1", claim("more", "local")), "more is in c1", "Copy the data"),
        (lambda w: lose(w, "c2"), "claim data, because c2 is lost", "when c2 returns"),
        (lambda w: store(w, "more", state="abandoned"), "releasing the empty volume", "mcs check"),
        (remove, "claim data, because c2 is not a member", "add c2 again"),
        (lambda w: store(w, "data", uid="new"), "mcs-c1-data no longer exists", "of c2 whether"),
        (lambda w: w.capacity("c1", claim("more", "remote", "c9")), "c9 is not", "add c9 again"),
        (lambda w: w.capacity("c1", claim("more", "remote", problem="x")), "because x", "Check"),
    ],
)
def test_a_pod_that_cannot_reach_its_data_gets_a_remedy_and_no_forecast(
    world, change, cause, remedy
):
    store(world, "more")
    change(world)

    answer = explain(world, "data", "more")

    assert (answer.status, answer.expected_start) == ("Pending", "")
    assert cause in answer.summary
    assert remedy in answer.advice[0]


def test_the_list_of_pods_gives_the_reason_in_the_cluster_of_the_volume(world):
    lose(world, "c2")
    explain(world, "data")

    assert list_pods(world.state)[0].reason == "c2 is lost"


def test_a_pin_can_conflict_with_a_claim(world):
    assert "pinned to c3, but claim data is in c2" in explain(world, "data", pinned_to="c3").summary


def test_a_held_claim_restricts_the_explanation_to_its_cluster(world):
    store(world, "data", state="open")
    world.capacity("c1", claim("data", "held", "c2"))

    assert explain(world, "data", cpu=2000).clusters[0].cluster == "c2"
    assert list_pods(world.state)[0].reason == "needs more cpu than any node has in c2"


def explain_member(world, uid):
    name = PodOrWorkload(namespace="default", name=world.state.backlog.proxies[uid].name)
    return answer_in_namespace(world.state, "c1", name).pod


def test_a_gang_over_the_storage_limit_is_told_the_sizes_instead_of_to_add_nodes():
    world = VolumeWorld(0, 9)
    offer_storage(world, "c2", storage_limit=2 * GIB)
    store(world, "old")
    world.create("a", size=2, dependencies=mounts("data"))
    world.create("b", size=2, dependencies=mounts("logs"))
    world.place()

    answer = explain_member(world, "a")

    assert "over storage limit" in answer.summary
    assert "The storage limit of c2 for c1 is 2Gi, of which 1Gi is free." in answer.details
    assert not answer.advice


def test_a_group_with_a_used_volume_is_not_promised_a_move():
    world, member = VolumeWorld(0, 1), {"size": 1, "owner": "StatefulSet/a", "group": SET}
    world.store_in("c2")
    world.create("a", dependencies=mounts("data"), **member)
    world.place()
    world.report("a")
    world.create("b", dependencies=mounts("logs"), **member)
    world.place()

    answer = explain_member(world, "b")

    assert "cannot move, because claim data is in c2" in " ".join(answer.details)
    assert "delete pvc data --wait=false" in answer.advice[1]


def test_a_gang_whose_claims_are_in_different_clusters_is_not_told_to_add_nodes():
    world = VolumeWorld(0, 9, 9)
    for uid, name, cluster in (("a", "data", "c2"), ("b", "logs", "c3")):
        world.store_in(cluster, name)
        world.create(uid, size=2, dependencies=mounts(name))
    world.place()

    assert "claim data is in c2, claim logs is in c3" in explain_member(world, "a").summary


def test_a_terminating_claim_is_not_blamed_on_its_volume(world):
    world.capacity("c1", claim("data", "remote", "c2", problem="it is being deleted"))

    assert "kubectl describe pvc data -n default" in explain(world, "data").advice[0]
