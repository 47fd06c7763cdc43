"""Tests for copying Services to the targets that run the pods they select."""

import asyncio
import contextlib

import msgspec
import pytest

from mcs.agent.copies.shared_services import ServiceCopyController
from mcs.errors import Forbidden, NotFound
from mcs.kubernetes.kinds import LAST_APPLIED, PODS, SERVICES
from tests.support.copying_clusters import Pair, sealed
from tests.support.executor_target import events
from tests.support.members import KEYS, Log, Member, settled
from tests.support.shared_services import HEADLESS, Cluster
from tools.polling import eventually


class Clusters(Pair):
    """A source `c1`, and a target `c2` that copies its Services."""

    def __init__(self):
        super().__init__()
        self.source = Cluster(self.log)
        context = self.target.context(sealed=sealed(self.log, "c2"))
        self.controller = ServiceCopyController(context)

    @contextlib.asynccontextmanager
    async def running(self, *others):
        async with super().running(*others):
            run = asyncio.create_task(self.controller.run())
            try:
                yield self
            finally:
                run.cancel()
                await asyncio.gather(run, return_exceptions=True)

    async def end(self, placed):
        """Delete a delegate."""
        await self.target.cluster.delete(PODS, placed.delegate, namespace="default", grace_s=0)

    async def service(self, name="train"):
        """Return the Service in the target, or None."""
        with contextlib.suppress(NotFound):
            return await self.target.cluster.get(SERVICES, name, namespace="default")

    async def spec(self, name="train"):
        found = await self.service(name)
        return found and msgspec.json.decode(msgspec.json.encode(found.spec))

    async def shows(self, spec, name="train"):
        await eventually(lambda: _same(self.spec(name), spec))


async def _same(found, wanted):
    return await found == wanted


def narrowed(source="c1", **spec):
    """Return the spec of a Service copy, which selects only the pods of one source."""
    return HEADLESS | spec | {"selector": {"job": "train", KEYS.source_label: source}}


async def test_a_service_is_copied_to_the_target_until_its_last_pod_there_ends():
    async with Clusters().running() as pair:
        await pair.source.serve(publishNotReadyAddresses=True)
        await pair.source.serve("other", selector={"job": "other"})
        first, last = [await pair.source.run_peer(name) for name in "ab"]

        await pair.shows(narrowed(publishNotReadyAddresses=True))
        assert await pair.service("other") is None
        delegate = await eventually(lambda: pair.target.pod(first.delegate))
        assert delegate.metadata.labels.items() >= narrowed()["selector"].items()

        await pair.end(first)
        await settled()
        await pair.shows(narrowed(publishNotReadyAddresses=True))
        await pair.end(last)
        await pair.shows(None)


async def test_a_service_created_or_changed_after_its_pods_is_copied():
    port = {"port": 80, "targetPort": "http", "nodePort": 30080, "protocol": "TCP"}
    copied = {key: port[key] for key in ("protocol", "port", "targetPort")}
    balancer = {"clusterIP": "10.96.0.7", "type": "LoadBalancer", "ports": [port]}
    async with Clusters().running() as pair:
        placed = await pair.source.run_peer()
        await eventually(lambda: pair.target.pod(placed.delegate))
        await pair.source.serve(**balancer)
        plain = {"ports": [copied], "selector": narrowed()["selector"]}
        await pair.shows(plain)

        change = {"spec": {"selector": {"job": None, "app": "web"}, "ports": None}}
        labels = {"metadata": {"labels": {"app": "web"}}}
        await pair.source.cluster.patch(PODS, "a", labels, namespace="default")
        await pair.source.cluster.patch(SERVICES, "train", change, namespace="default")
        await pair.shows({"selector": {"app": "web", KEYS.source_label: "c1"}})

        await pair.source.cluster.delete(SERVICES, "train", namespace="default")
        await pair.source.serve()
        await pair.shows(narrowed())

        await pair.source.cluster.delete(SERVICES, "train", namespace="default")
        await pair.shows(None)


@pytest.mark.parametrize(
    "metadata",
    [
        {},
        {"labels": {KEYS.source_label: "c1"}},
        {"labels": {KEYS.source_label: "c1"}, "annotations": {KEYS.copy_of_annotation: "another"}},
        {
            "labels": {KEYS.source_label: "c1"},
            "annotations": {KEYS.copy_of_annotation: "train", LAST_APPLIED: "{}"},
        },
    ],
)
async def test_an_existing_service_in_the_target_is_never_overwritten_by_a_service_copy(metadata):
    pair = Clusters()
    own = {"metadata": {"name": "train", **metadata}, "spec": {"selector": {"app": "own"}}}
    await pair.target.cluster.create(SERVICES, own, namespace="default")
    before = await pair.service()
    async with pair.running():
        await pair.source.serve()
        placed = await pair.source.run_peer()
        shown = await eventually(lambda: events(pair.target))

        assert await pair.service() == before
        assert shown.reason == "ServiceNotCopied"
        assert (
            "Service train does not exist in cluster c2: a Service with that name" in shown.message
        )
        await pair.end(placed)
        await settled()
        assert await pair.service() == before


async def test_a_manually_created_service_in_the_target_for_the_same_pods_causes_no_warning():
    pair = Clusters()
    own = {"metadata": {"name": "train"}, "spec": HEADLESS}
    await pair.target.cluster.create(SERVICES, own, namespace="default")
    async with pair.running():
        await pair.source.serve()
        placed = await pair.source.run_peer()
        await eventually(lambda: pair.target.pod(placed.delegate))
        await settled()

        assert await pair.spec() == HEADLESS
        assert not await events(pair.target)


async def test_a_rejected_service_copy_causes_an_event_and_does_not_delay_other_services():
    pair = Clusters()

    def quota(request):
        if request.kind is SERVICES and request.name == "a":
            raise Forbidden("exceeded quota: few")

    pair.target.cluster.validators.append(quota)
    async with pair.running():
        await pair.source.serve("a")
        await pair.source.serve("b")
        await pair.source.run_peer()

        await pair.shows(narrowed(), "b")
        shown = await eventually(lambda: events(pair.target))
        assert "Service a does not exist in cluster c2: exceeded quota" in shown.message


async def test_a_rejected_update_of_a_service_copy_does_not_delay_other_services():
    pair = Clusters()
    async with pair.running():
        for name in "ab":
            await pair.source.serve(name)
        await pair.source.run_peer()
        await pair.shows(narrowed(), "b")

        async def policy(request):
            if request.kind is SERVICES and (request.verb, request.name) == ("patch", "a"):
                raise Forbidden("no changes on Fridays")

        pair.target.cluster.before = policy
        ports = [{"port": 80}]
        for name in "ab":
            change = {"spec": {"ports": ports}}
            await pair.source.cluster.patch(SERVICES, name, change, namespace="default")
        await pair.shows(narrowed(ports=ports), "b")
        shown = await eventually(lambda: events(pair.target))
        assert "Service a is out of date in cluster c2: no changes on Fr" in shown.message


async def test_a_forbidden_deletion_of_a_service_copy_does_not_delay_other_services():
    pair = Clusters()

    async def refuse(request):
        if request.kind is SERVICES and request.verb == "delete":
            raise Forbidden("the namespace takes no delegates")

    async with pair.running():
        await pair.source.serve("a")
        await pair.source.run_peer()
        await pair.shows(narrowed(), "a")
        pair.target.cluster.before = refuse
        await pair.source.cluster.delete(SERVICES, "a", namespace="default")
        await pair.source.serve("b")

        await pair.shows(narrowed(), "b")
        assert await pair.service("a")


async def test_service_copies_are_kept_while_the_source_is_still_starting():
    pair = Clusters()
    async with pair.running():
        await pair.source.serve()
        await pair.source.run_peer()
        await pair.shows(narrowed())
        before = await pair.service()
        pair.source.ready.clear()
        pair.source.services.replace([])
        await settled()

        assert await pair.service() == before


async def test_a_restarted_agent_deletes_unused_service_copies():
    pair = Clusters()
    async with pair.running():
        await pair.source.serve()
        placed = await pair.source.run_peer()
        await pair.shows(narrowed())
    await pair.end(placed)

    again = Member(Log(), "c2", pair.target.cluster)
    async with again.running(ServiceCopyController(again.context())):
        await pair.shows(None)


async def copy_services(pair, *names):
    """Create Services in the source, and wait for the copy of the last one."""
    for name in names:
        await pair.source.serve(name)
    placed = await pair.source.run_peer()
    await eventually(lambda: pair.service(names[-1]))
    return placed


async def list_names(pair):
    return {each.metadata.name for each in (await pair.target.cluster.list(SERVICES)).items}


def managed_by(manager, fields, **entry):
    return {"managedFields": [{"manager": manager, "fieldsV1": fields, **entry}]}


TAKEOVERS = {
    "new selector": {"spec": {"selector": {"job": None, KEYS.source_label: None, "app": "own"}}},
    "removed selector": {"spec": {"selector": None}},
    "server-side apply": {
        "metadata": managed_by("argocd", {"f:spec": {"f:selector": {}}}, operation="Apply")
    },
    "edited port": {
        "metadata": managed_by("kubectl-edit", {"f:spec": {"f:ports": {}}}, operation="Update"),
        "spec": {"ports": [{"port": 81}]},
    },
    "helm": {"metadata": {"annotations": {"meta.helm.sh/release-name": "shop"}}},
    "operator": {"metadata": {"ownerReferences": [{"name": "db", "controller": True}]}},
}


@pytest.mark.parametrize("takeover", TAKEOVERS.values(), ids=TAKEOVERS)
async def test_a_service_copy_that_another_tool_now_manages_is_neither_changed_nor_deleted(
    takeover,
):
    async with Clusters().running() as pair:
        placed = await copy_services(pair, "train", "witness")
        owned = await pair.target.cluster.patch(SERVICES, "train", takeover, namespace="default")

        await pair.end(placed)

        await pair.shows(None, "witness")
        assert await pair.service() == owned


@pytest.mark.parametrize("verb", ["patch", "delete"])
@pytest.mark.parametrize("is_takeover", [True, False])
async def test_ownership_of_a_service_copy_is_checked_again_after_a_write_conflict(
    verb, is_takeover
):
    label = {"metadata": {"labels": {"team": "a"}}}
    changes = [TAKEOVERS["new selector"] if is_takeover else label]
    async with Clusters().running() as pair:
        placed = await copy_services(pair, "train", "witness")

        async def race(request):
            if changes and (request.kind, request.verb, request.name) == (SERVICES, verb, "train"):
                change = changes.pop()
                await pair.target.cluster.patch(SERVICES, "train", change, namespace="default")

        pair.target.cluster.before = race
        expected = None
        if verb == "delete":
            await pair.end(placed)
        else:
            expected = narrowed(ports=[{"port": 80}])
            for name in "train", "witness":
                change = {"spec": {"ports": [{"port": 80}]}}
                await pair.source.cluster.patch(SERVICES, name, change, namespace="default")

        await pair.shows(expected, "witness")
        await pair.shows(HEADLESS | {"selector": {"app": "own"}} if is_takeover else expected)
        assert not changes


async def test_a_service_copy_stays_managed_by_mcs_after_its_metadata_and_status_change():
    fields = {"f:metadata": {"f:labels": {"f:team": {}}}, "f:status": {"f:conditions": {}}}
    metadata = {"labels": {"team": "a"}, "annotations": {"scanned": "yes"}}
    change = {"metadata": metadata | managed_by("scanner", fields, operation="Apply")}
    async with Clusters().running() as pair:
        placed = await copy_services(pair, "train")
        await pair.target.cluster.patch(SERVICES, "train", change, namespace="default")

        await pair.end(placed)

        await pair.shows(None)


async def test_the_last_applied_annotation_is_added_to_a_service_copy_from_an_older_mcs_version():
    pair = Clusters()
    marks = {"labels": {KEYS.source_label: "c1"}, "annotations": {KEYS.copy_of_annotation: "train"}}
    async with pair.running():
        await copy_services(pair, "witness")
        earlier = {"metadata": {"name": "train", **marks}, "spec": narrowed()}
        await pair.source.serve()
        await eventually(lambda: pair.source.services.objects["default"].get("train"))
        with contextlib.suppress(NotFound):
            await pair.target.cluster.delete(SERVICES, "train", namespace="default")
        await pair.target.cluster.create(SERVICES, earlier, namespace="default")

        async def read_last_applied():
            return (await pair.service()).metadata.annotations.get(LAST_APPLIED)

        assert msgspec.json.decode(await eventually(read_last_applied))["spec"] == narrowed()


@pytest.mark.parametrize(
    "name", ["kubernetes", "kubernetes-service", "kubernetes-port-443-tcp", "default"]
)
async def test_a_service_whose_name_would_shadow_the_api_servers_service_is_not_copied(name):
    async with Clusters().running() as pair:
        await copy_services(pair, name, "kubernetes-dashboard")

        assert await list_names(pair) == {"kubernetes-dashboard"}
        event = await eventually(lambda: events(pair.target))
        assert f"Service {name} does not exist in cluster c2: its name is reserved" in event.message


async def test_the_limit_on_service_copies_grows_with_the_number_of_remote_pods():
    async with Clusters().running() as pair:
        await copy_services(pair, "z")
        for number in range(22):
            await pair.source.serve(f"s{number:02}")

        event = await eventually(lambda: events(pair.target))

        assert "the limit of 20 copied Services" in event.message
        await eventually(lambda: pair.service("s18"))
        assert await list_names(pair) == {"z", *(f"s{number:02}" for number in range(19))}
        await pair.source.run_peer("b")
        await eventually(lambda: pair.service("s21"))
