"""Aliases and name Services in a target with a quota, a policy or another IP family."""

import asyncio
import itertools

import pytest

from mcs.errors import Forbidden
from mcs.kubernetes.kinds import QUOTAS, SERVICES
from mcs.names import ALIAS_PORTS
from mcs.networking.alias_services import RELAY_SELECTOR_LABELS, choose_selector_labels
from mcs.networking.open_services import BACKEND_SLICES
from tests.support.service_objects import create_service
from tests.support.source_services import MCS, Clusters, get_hosts, get_variables, with_command


async def set_quota(pair, hard):
    manifest = {"metadata": {"name": "q"}, "spec": {"hard": hard}}
    await pair.cluster.create(QUOTAS, manifest, namespace="default")


@pytest.mark.parametrize("resource", ["services", "count/services"])
async def test_a_tight_quota_is_used_only_for_services_that_a_pod_names(resource):
    async with Clusters(has_dns=False).running() as pair:
        await set_quota(pair, {resource: "3"})
        for name in "a", "b", "c", "db":
            await pair.serve(name)

        assert "b" in get_hosts(await pair.start_pod(with_command("psql", "db.default.svc")))
        await pair.start_target_agent()
        await asyncio.sleep(10)

        assert (await pair.list_names()).keys() == {"db"}
        assert not await pair.list_warnings()


async def test_name_services_prefer_late_services_and_make_room_for_those_of_the_target():
    async with Clusters(has_dns=False).running() as pair:
        await set_quota(pair, {"services": "4"})
        await pair.serve("early")
        await pair.start_pod()
        await pair.serve("late")
        await asyncio.sleep(10)
        assert (await pair.list_names()).keys() == {"late"}

        await create_service(pair.cluster, "own", clusterIP=None)
        await asyncio.sleep(10)

        assert not await pair.list_names()
        [warning] = await pair.list_warnings()
        assert "late.default" in warning
        assert "Raise that quota" in warning


async def test_aliases_get_distinct_selectors_where_a_policy_requires_them():
    # https://github.com/open-policy-agent/gatekeeper-library, uniqueserviceselector
    def refuse_duplicates(request):
        if request.kind is SERVICES and request.verb != "delete":
            for other in pair.cluster.objects(SERVICES):
                is_same = other["spec"].get("selector") == request.body["spec"].get("selector")
                if is_same and other["metadata"]["name"] != request.body["metadata"]["name"]:
                    raise Forbidden("same selector as another service")

    async with Clusters(has_dns=False).running() as pair:
        for name in "old", "older":
            await pair.serve(name)
        await pair.start_pod()
        pair.cluster.validators.append(refuse_duplicates)
        for name in "new", "newer":
            await pair.serve(name)

        assert {"new", "newer"} <= get_hosts(await pair.start_pod(name="b")).keys()
        for name in "old", "new":
            patch = {"spec": {"ports": [{"port": 80}]}}
            await pair.source.cluster.patch(SERVICES, name, patch, namespace="default")
        await asyncio.sleep(10)

        specs = [alias.spec for alias in (await pair.list_aliases()).values()]
        assert sorted(spec.ports[0].port for spec in specs) == [80, 80, 5432, 5432]
        assert len({frozenset(spec.selector) for spec in specs}) == 4


def test_each_relay_port_has_its_own_subset_of_the_relays_labels():
    subsets = {frozenset(choose_selector_labels({80: port}).items()) for port in ALIAS_PORTS}

    assert len(subsets) == len(ALIAS_PORTS)
    assert all(subset and subset <= RELAY_SELECTOR_LABELS.items() for subset in subsets)


async def test_a_new_pod_does_not_get_the_address_of_an_alias_that_is_being_deleted():
    async with Clusters(has_dns=False).running() as pair:
        await pair.serve()
        await pair.start_pod()
        name = (await pair.list_aliases())["db.default"].metadata.name
        patch = {"metadata": {"finalizers": ["example.com/audit"]}}
        await pair.cluster.patch(SERVICES, name, patch, namespace=MCS)
        await pair.cluster.delete(SERVICES, name, namespace=MCS)

        assert "db" not in get_hosts(await pair.start_pod(name="b"))


async def test_an_ipv6_target_serves_the_services_of_an_ipv4_source():
    async with Clusters(has_dns=False).running() as pair:
        pair.cluster._addresses = (f"fd00::{number}" for number in itertools.count(1))
        await pair.serve()
        await pair.serve("peers", clusterIP="None")

        spec = await pair.start_pod()

        assert get_variables(spec)["DB_PORT"] == f"tcp://[{get_hosts(spec)['db']}]:5432"
        [names] = (await pair.cluster.list(BACKEND_SLICES, namespace="default")).items
        assert names.address_type == "IPv6"
