"""What stays in a namespace after the agent has given up its access."""

import asyncio
import contextlib

import pytest

from mcs.agent.copies.namespace_access import CLEANUP_TIMEOUT_S, ROLE_BINDINGS
from mcs.errors import Forbidden, Unreachable
from mcs.kubernetes.kinds import NAMESPACES, PODS, SECRETS, SERVICES
from mcs.kubernetes.objects.copies import COPY_KINDS_BY_NAME, build_copy_manifest
from mcs.names import SOURCE_LABELS
from mcs.networking.gateway_slices import (
    ENDPOINT_SLICES,
    build_endpoint_slice_manifest,
    build_endpoint_slice_spec,
)
from tests.agent.copies.namespaces import PLAIN, access
from tests.support.copying_clusters import CONFIG, SECRET, env
from tests.support.members import KEYS, Log, Member, running
from tests.support.service_objects import create_service
from tests.support.source_services import Clusters


def list_owners(cluster):
    """Return the owners of each copy and name Service, by the name of its original."""
    return {
        metadata["annotations"][KEYS.copy_of_annotation]: [
            owner["name"] for owner in metadata.get("ownerReferences", ())
        ]
        for kind in (*COPY_KINDS_BY_NAME.values(), SERVICES)
        for metadata in (item["metadata"] for item in cluster.objects(kind))
        if metadata["namespace"] == "default" and "labels" in metadata
    }


@contextlib.asynccontextmanager
async def run_two_pods():
    """Run the pods `a` and `b` in a target where writes need the agent's RoleBinding."""
    async with Clusters(has_dns=False).running() as pair:
        await pair.agent.enter_async_context(running(access(pair.target)))
        await pair.source.put(SECRET, "password", data={"a": "Yg=="})
        await pair.source.put(CONFIG, "settings", data={"a": "b"})
        for name in "db", "web":
            await pair.serve(name)
        await pair.start_pod(env(SECRET, "password"), labels={"app": "web"})
        await pair.start_pod(env(CONFIG, "settings"), name="b")
        await asyncio.sleep(5)
        assert list_owners(pair.cluster).keys() == {"password", "settings", "db", "web"}

        def authorize(request):
            is_bound = request.namespace != "default" or pair.cluster.objects(ROLE_BINDINGS)
            if request.kind.name in ("Secret", "ConfigMap", "Service") and not is_bound:
                raise Forbidden("no RoleBinding")

        pair.cluster.validators.append(authorize)
        yield pair


@pytest.mark.parametrize("is_agent_down", [False, True])
@pytest.mark.parametrize(("ended", "kept"), [("b", ["password", "db", "web"]), ("ab", [])])
async def test_a_disabled_namespace_keeps_only_objects_that_a_running_pod_owns(
    is_agent_down, ended, kept
):
    async with run_two_pods() as pair:
        if is_agent_down:
            await pair.agent.aclose()
        await pair.cluster.patch(NAMESPACES, "default", PLAIN)
        for name in ended:
            await pair.end_pod(name)
        if is_agent_down:
            await pair.agent.enter_async_context(running(access(pair.target)))
        await asyncio.sleep(5)

        assert not pair.cluster.objects(ROLE_BINDINGS)
        assert list_owners(pair.cluster) == {name: ["c1-default-a"] for name in kept}


async def test_copies_go_with_their_pods_after_a_target_has_closed_the_namespace_to_a_source():
    async with run_two_pods() as pair:
        closed = {"metadata": {"labels": {f"{SOURCE_LABELS}ALL": None}}}
        await pair.cluster.patch(NAMESPACES, "default", closed)
        for name in "ab":
            await pair.end_pod(name)
        await asyncio.sleep(90)

        assert not list_owners(pair.cluster)


async def disable(member, wait_s=5, **options):
    await member.opt_in()
    async with running(access(member, **options)):
        await asyncio.sleep(1)
        await member.cluster.patch(NAMESPACES, "default", PLAIN)
        await asyncio.sleep(wait_s)
    assert not member.cluster.objects(ROLE_BINDINGS)


async def test_the_cleanup_keeps_a_copy_that_the_target_has_adopted():
    member, manifest = Member(Log(), "c2"), build_copy_manifest({}, KEYS, source="c1", name="a")
    manifest["metadata"]["annotations"]["meta.helm.sh/release-name"] = "own"
    await member.cluster.create(SECRETS, manifest, namespace="default")

    await disable(member)

    assert list_owners(member.cluster) == {"a": []}


async def test_a_gateway_slice_in_a_disabled_source_goes_with_its_remote_pods():
    member = Member(Log(), "c1")
    await member.create_pod({"nodeName": "mcs-c2"}, labels={"app": "web"})
    for name in "web", "idle":
        uid = (await create_service(member.cluster, name)).metadata.uid
        manifest = build_endpoint_slice_manifest(
            name, uid, build_endpoint_slice_spec("fd00::1", {})
        )
        await member.cluster.create(ENDPOINT_SLICES, manifest, namespace="default")

    await disable(member)

    [kept] = member.cluster.objects(ENDPOINT_SLICES)
    assert [owner["name"] for owner in kept["metadata"]["ownerReferences"]] == ["a"]


async def test_the_agent_gives_up_its_access_even_if_the_cleanup_keeps_failing(caplog):
    async def fail(request):
        if request.kind is PODS:
            raise Unreachable("timed out")

    member = Member(Log(), "c2")
    member.cluster.before = fail

    await disable(member, CLEANUP_TIMEOUT_S + 5)

    assert "cannot clean up the disabled namespace default" in caplog.text


@pytest.mark.parametrize("is_source", [False, True])
async def test_only_a_source_retries_and_warns_if_it_may_not_list_slices(caplog, is_source):
    refused = []

    async def refuse(request):
        if request.kind is ENDPOINT_SLICES:
            refused.append(request)
            raise Forbidden("no permission")

    member = Member(Log(), "c1")
    member.cluster.before = refuse

    await disable(member, CLEANUP_TIMEOUT_S + 5, is_source=is_source)

    assert (len(refused) > 1) == is_source
    assert ("cannot clean up the disabled namespace default" in caplog.text) == is_source
