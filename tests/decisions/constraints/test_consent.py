"""A source's consent decides where its pods may run, and what they keep of their source."""

import msgspec
import pytest

from mcs.events.constraints import Dependency
from mcs.events.decisions import PlacementRestated, PodDeferred, PodPlaced, Policy
from mcs.events.downgrades import downgrade
from mcs.events.object_values import Consent
from mcs.events.observations import ObjectGone, ObjectObserved
from mcs.lifecycle.reason_text import format_verdict
from mcs.names import Keys
from mcs.planning.what_if.recording_simulation import WhatIfChange, simulate_recording
from mcs.projections.ledger import Ledger
from mcs.query.ask import simulate_submission
from tests.log_builder import World, excluded, node, proxy
from tests.planning.histories import RunningPodsWorld
from tests.support.cycles import activate_schema
from tests.support.recordings import record

ARGO_STEP = (
    Dependency(kind="ServiceAccount", name="runner"),
    Dependency(kind="Role", name="mcs-results"),
)


def consent(name, **targets):
    value = msgspec.json.encode(Consent(**targets)).decode()
    return ObjectObserved(kind="Consent", name=name, value=value)


def federation(*consents, relay=True, policy=None):
    """Return a log in which only the target `c2` has a node."""
    world = World(policy)
    world.join("c1")
    world.join("c2", node())
    world.heartbeat("c2", relay=relay)
    if consents:
        world.capacity("c1", *consents)
    return world


def decide(world, **fields):
    world.proxies("c1", proxy(**fields))
    [decision] = world.cycle()
    return decision


def access(placed):
    return placed.uses_source_services, placed.uses_source_identity


@pytest.mark.parametrize(
    ("consents", "expected"),
    [
        ([], (False, False)),
        ([consent("default", services=("c2",))], (True, False)),
        ([consent("default", services=("ALL",), identity=("ALL",))], (True, True)),
        ([consent("default", services=("ALL",), identity=("c3",))], (True, False)),
        ([consent("default/default", identity=("c2",))], (False, True)),
        ([consent("default/runner", identity=("c2",))], (False, False)),
        ([consent("other", services=("c2",), identity=("c2",))], (False, False)),
        ([consent("*", services=("c2",))], (True, False)),
        ([consent("*", services=("c3",))], (False, False)),
        ([ObjectObserved(kind="Consent", name="default", value="{")], (False, False)),
    ],
)
def test_a_placement_says_what_the_pod_may_use_of_its_source(consents, expected):
    world = federation(*consents)

    placed = decide(world)

    assert access(placed) == expected
    assert access(world.state.ledger.placements[placed.placement]) == expected
    assert world.replay().digest() == world.state.digest()


def test_a_target_cannot_consent_for_a_source():
    world = federation()
    world.capacity("c2", consent("default", services=("ALL",), identity=("ALL",)))

    assert access(decide(world)) == (False, False)


def test_a_lent_account_needs_neither_an_account_nor_a_role_in_the_target():
    world = federation()
    assert isinstance(decide(world, dependencies=ARGO_STEP), PodDeferred)

    world.capacity("c1", consent("default/runner", identity=("c2",)))

    [placed] = world.cycle()
    assert access(placed) == (False, True)


def test_a_pod_that_wants_the_targets_identity_needs_its_account_there():
    world = federation(consent("default", services=("c2",), identity=("c2",)))

    deferred = decide(world, dependencies=ARGO_STEP, uses_target_identity=True)
    placed = decide(world, uid="u2", dependencies=ARGO_STEP)
    plain = decide(world, uid="u3", uses_target_identity=True)

    assert deferred.reasons["c2"] == excluded("missing-object", "ServiceAccount default/runner")
    assert (access(placed), access(plain)) == ((True, True), (True, False))


def test_the_pods_of_a_labeled_namespace_go_only_to_the_named_targets():
    world = federation(consent("default", services=("c3",), identity=("c3",)))

    assert format_verdict(decide(world).reasons["c2"], "c2", "c1") == (
        "target not allowed (kubectl label namespace default to.multicluster-scheduler/c2=all): "
        "run this command in c1"
    )

    world.capacity("c1", ObjectGone(kind="Consent", name="default"))
    [placed] = world.cycle()
    assert (placed.target, access(placed)) == ("c2", (False, False))


def test_a_local_placement_needs_no_consent_and_has_no_flags():
    world = federation(consent("default", services=("ALL",), identity=("ALL",)), relay=False)
    world.capacity("c1", node())

    placed = decide(world, may_stay=True)

    assert (placed.target, access(placed)) == ("c1", (False, False))


@pytest.mark.parametrize(
    "given", [consent("default", services=("ALL",)), consent("default/default", identity=("c2",))]
)
def test_a_target_is_excluded_until_it_runs_a_relay(given):
    world = federation(given, relay=False)
    assert decide(world).reasons["c2"] == excluded("no-relay")

    world.heartbeat("c2", relay=True)

    assert [type(event) for event in world.cycle()] == [PodPlaced]


def test_the_label_of_a_single_service_keeps_no_pod_out_of_a_target_without_a_relay():
    world = federation(consent("*", services=("ALL",)), relay=False)

    assert access(decide(world)) == (False, False)


def test_a_compaction_keeps_what_a_placement_may_use():
    given = consent("default", services=("c2",), identity=("c2",))
    world = federation(given, policy=Policy(compact_every_s=2))
    decide(world)
    events = []
    for _ in range(5):
        world.tick(seconds=2)
        events += world.cycle()

    restated = next(event for event in events if isinstance(event, PlacementRestated))

    assert access(Ledger().apply(restated)) == (True, True)


def test_an_older_scheduler_gets_no_consent_that_would_change_a_recomputed_decision():
    given = consent("default", services=("c2",))

    assert (downgrade(given, 7), downgrade(given, 8)) == ((), (given,))


@pytest.mark.parametrize(("identity", "starts"), [("", {"c2": 1}), ("target", {})])
def test_a_dry_run_knows_that_an_account_is_lent(identity, starts):
    world, keys = federation(consent("default/runner", identity=("c2",))), Keys()
    pod = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "a", "annotations": {keys.identity_annotation: identity}},
        "spec": {"serviceAccountName": "runner", "containers": [{"name": "main"}]},
    }

    account = {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "runner"}}

    [answer] = simulate_submission(
        world.state, [account, pod], namespace="default", cluster="c1", assume_elected=True
    ).answers

    assert answer.starts == starts


async def test_a_what_if_simulation_waits_for_a_relay_as_long_as_the_scheduler_did():
    world = RunningPodsWorld()
    world.join("c1")
    world.join("c2", node())
    world.capacity("c1", consent("default", services=("c2",)))
    world.submit("c1", ("u1", 5, 200))
    world.wait(4)
    world.heartbeat("c2", relay=True)
    world.settle()
    world.wait(10)

    recording = await record(world)

    assert len(recording.outcome.runs) == 1
    assert simulate_recording(recording, WhatIfChange()).runs == recording.outcome.runs


@pytest.mark.parametrize("relay", [True, False])
def test_a_source_without_a_relay_restricts_its_targets_and_gives_no_access(relay):
    world = federation(consent("default", pods=("c3",)), relay=relay)
    assert "to.multicluster-scheduler/c2=enabled" in str(decide(world, pinned_to="c2"))

    world.capacity("c1", consent("default", pods=("c2", "c3")))

    [placed] = world.cycle()
    assert (placed.target, access(placed)) == ("c2", (False, False))


def test_schema_18_ignores_that_restriction_so_that_its_decisions_can_be_recomputed():
    world = federation(consent("default", pods=("c3",)))
    activate_schema(world, 18)

    assert decide(world).target == "c2"
