"""The aliases and the DNS zone of a source's Services in a target, with two in-memory clusters."""

import asyncio

import pytest

from mcs.agent.source_services import plan
from mcs.agent.source_services.alias_writer import SETTLE_S
from mcs.agent.source_services.controller import IDLE_POLL_S, LINGER_S, POLL_S
from mcs.errors import Forbidden
from mcs.events.observations import DelegateDelayed
from mcs.kubernetes.kinds import PODS, SERVICES
from mcs.networking.alias_services import DNS_SERVER
from mcs.networking.dns_zones import ZONE_CONFIG_MAPS
from tests.support.members import KEYS, USER_POD
from tests.support.service_objects import (
    build_endpoint,
    create_service,
    open_namespace,
    restrict_egress,
    set_endpoints,
)
from tests.support.source_services import MCS, Clusters, get_hosts, get_variables, with_command
from tools.polling import eventually

UPDATE_S = POLL_S + SETTLE_S + 1
RELAY_PORTS = {"port": 20_000, "endPort": 29_999}


async def test_a_delegate_uses_the_relays_dns_server_and_takes_nothing_from_its_namespace():
    async with Clusters().running() as pair:
        await pair.serve()
        await open_namespace(pair.source.cluster, "data")
        await pair.serve("minio", namespace="data")

        spec = await pair.start_pod()

        aliases = await pair.list_aliases(with_dns=True)
        server = aliases.pop(str(DNS_SERVER)).spec
        assert {(port.port, port.protocol) for port in server.ports} == {(53, "TCP"), (53, "UDP")}
        assert (spec["dnsPolicy"], spec["dnsConfig"]) == (
            "None",
            {
                "nameservers": [server.cluster_ip],
                "searches": ["default.svc.cluster.local", "svc.cluster.local", "cluster.local"],
                "options": [{"name": "ndots", "value": "5"}],
            },
        )
        zone = await pair.get_zone()
        assert zone.domains == ("cluster.local", "source.example")
        assert zone.addresses == {name: alias.spec.cluster_ip for name, alias in aliases.items()}
        assert zone.addresses.keys() == {"db.default", "minio.data"}
        assert get_variables(spec)["DB_SERVICE_HOST"] == zone.addresses["db.default"]
        assert (get_hosts(spec), await pair.list_names()) == ({}, {})


async def test_the_dns_settings_of_the_pod_are_merged_as_a_kubelet_would():
    own = {
        "nameservers": ["192.0.2.1", "192.0.2.2", "192.0.2.3"],
        "searches": ["corp.example", "cluster.local"],
        "options": [{"name": "ndots", "value": "1"}, {"name": "edns0"}],
    }
    async with Clusters().running() as pair:
        merged = (await pair.start_pod(USER_POD["spec"] | {"dnsConfig": own}))["dnsConfig"]

        assert merged["nameservers"][1:] == ["192.0.2.1", "192.0.2.2"]
        assert merged["searches"][2:] == ["cluster.local", "corp.example"]
        assert merged["options"] == own["options"]


async def test_a_thousand_services_resolve_when_the_pod_starts():
    async with Clusters().running() as pair:
        for number in range(1000):
            await pair.serve(f"s{number}")

        spec = await pair.start_pod(with_command("echo", "$(S999_SERVICE_HOST)"))

        addresses = (await pair.get_zone()).addresses
        assert len({*addresses.values()}) == 1000
        assert get_variables(spec)["S999_SERVICE_HOST"] == addresses["s999.default"]
        assert not await pair.list_warnings()


async def test_a_later_service_resolves_only_once_the_nodes_route_its_alias():
    async with Clusters().running() as pair:
        await pair.start_pod()
        await open_namespace(pair.source.cluster, "data")
        pair.cluster.is_relay_ready = False
        await pair.serve(namespace="data")
        await asyncio.sleep(UPDATE_S)
        zone = await pair.get_zone()
        assert ([str(each.key) for each in zone.services], zone.addresses) == (["db.data"], {})

        pair.cluster.is_relay_ready = True
        await pair.cluster.route((await pair.list_aliases())["db.data"])
        await asyncio.sleep(SETTLE_S + 0.5)

        assert (await pair.get_zone()).addresses.keys() == {"db.data"}


async def test_on_gke_a_delegate_waits_for_the_slower_kube_proxy_without_a_warning(monkeypatch):
    monkeypatch.setattr("mcs.testing.api_server.cluster.VERSION", "v1.34.1-gke.1000")
    async with Clusters().running() as pair:
        await pair.serve()
        placed = await pair.place()
        await asyncio.sleep(11)

        assert await pair.target.pod(placed.delegate) is None
        await eventually(lambda: pair.target.pod(placed.delegate), timeout_s=3)
        assert not pair.target.published(DelegateDelayed)


async def test_a_new_agent_and_an_unready_relay_remove_no_address_from_the_zone():
    async with Clusters().running() as pair:
        await pair.serve()
        await pair.start_pod()
        before = await pair.cluster.get(ZONE_CONFIG_MAPS, "mcs-dns-c1", namespace=MCS)
        pair.cluster.is_relay_ready = False
        await pair.cluster.route((await pair.list_aliases())["db.default"])
        await pair.start_target_agent()
        await asyncio.sleep(2 * LINGER_S)

        assert await pair.cluster.get(ZONE_CONFIG_MAPS, "mcs-dns-c1", namespace=MCS) == before


async def test_a_deleted_zone_is_restored_and_is_removed_after_the_last_pod():
    async with Clusters().running() as pair:
        await pair.serve()
        await pair.start_pod()
        zone = await pair.get_zone()
        await pair.cluster.delete(ZONE_CONFIG_MAPS, "mcs-dns-c1", namespace=MCS)
        await asyncio.sleep(UPDATE_S)
        assert await pair.get_zone() == zone

        await pair.end_pod()
        await asyncio.sleep(3 * LINGER_S + IDLE_POLL_S)

        assert await pair.list_aliases(with_dns=True) == {}
        assert not (await pair.cluster.list(ZONE_CONFIG_MAPS, namespace=MCS)).items


async def test_each_pod_of_a_headless_service_gets_an_alias_unless_it_runs_in_the_target():
    async with Clusters().running() as pair:
        await pair.serve(clusterIP="None")
        placed = await pair.place(labels={"app": "db"})
        named = build_endpoint("10.2.0.1", hostname="db-0")
        endpoints = [named, build_endpoint("10.2.0.2"), build_endpoint("10.2.0.3", placed.uid)]
        await set_endpoints(pair.source.cluster, "db", endpoints)
        await asyncio.sleep(2 * UPDATE_S)
        expected = {"db.default", "db-0.db.default", "10-2-0-2.db.default"}
        assert (await pair.get_zone()).addresses.keys() == expected

        await restrict_egress(pair.source.cluster, [{"ports": [{"port": 5432}]}])
        await asyncio.sleep(UPDATE_S)

        zone = await pair.get_zone()
        assert zone.addresses.keys() == {*expected, "10-2-0-3.db.default"}
        assert zone.policies.specs.keys() == {"default"}


async def test_a_closed_service_stays_hidden_only_if_the_target_has_its_name():
    async with Clusters().running() as pair:
        await create_service(pair.cluster, clusterIP=None)
        await pair.serve()
        await pair.serve("cache")
        await pair.start_pod()
        await open_namespace(pair.source.cluster, value=None)
        await asyncio.sleep(UPDATE_S)
        await pair.start_target_agent()
        await asyncio.sleep(IDLE_POLL_S + UPDATE_S)

        zone = await pair.get_zone()
        assert (zone.services, zone.withdrawn.keys()) == ((), {"db.default"})


async def test_a_service_beyond_the_limit_is_reported_and_displaces_no_alias(monkeypatch):
    monkeypatch.setattr(plan, "MAX_ALIASES_PER_SOURCE", 1)
    async with Clusters().running() as pair:
        await open_namespace(pair.source.cluster, "data")
        await pair.serve(namespace="data")
        await pair.start_pod()
        await pair.serve("cache", namespace="data")
        await asyncio.sleep(2 * UPDATE_S)

        zone = await pair.get_zone()
        assert (len(zone.services), zone.addresses.keys()) == (2, {"db.data"})
        [warning] = await pair.list_warnings()
        assert "does not reach Service cache.data" in warning


@pytest.mark.parametrize(
    ("rules", "is_allowed"),
    [
        ([{"ports": [{"port": 53, "protocol": "UDP"}, RELAY_PORTS]}], False),
        ([{"ports": [RELAY_PORTS, RELAY_PORTS | {"protocol": "UDP"}]}], True),
        ([{"to": [{"podSelector": {}}]}], False),
        ([{"to": [{"namespaceSelector": {}}]}], True),
    ],
)
async def test_a_pod_keeps_the_targets_dns_server_if_a_policy_blocks_the_relays(rules, is_allowed):
    async with Clusters().running() as pair:
        await restrict_egress(pair.cluster, rules)
        await pair.serve()

        spec = await pair.start_pod()

        assert ("dnsConfig" in spec, "db" in get_hosts(spec)) == (is_allowed, not is_allowed)
        warnings = await pair.list_warnings(about_dns=True)
        assert ["Allow egress to the UDP" in each for each in warnings] == [True] * (not is_allowed)


@pytest.mark.parametrize("fields", [{"dnsPolicy": "Default"}, {"hostNetwork": True}])
async def test_a_pod_with_its_own_resolver_keeps_it(fields):
    async with Clusters().running() as pair:
        await pair.serve()

        assert "dnsConfig" not in await pair.start_pod(USER_POD["spec"] | fields)
        assert not await pair.list_warnings(about_dns=True)


@pytest.mark.parametrize("refused", ["alias-dns", "mcs-dns"])
async def test_a_pod_starts_with_host_aliases_if_the_target_refuses_the_objects_for_dns(refused):
    def refuse(request):
        if request.verb == "create" and request.body["metadata"].get("name", "").startswith(
            refused
        ):
            raise Forbidden("denied by a policy")

    async with Clusters().running() as pair:
        pair.cluster.validators.append(refuse)
        await pair.serve()

        spec = await pair.start_pod()

        assert ("dnsConfig" in spec, "db" in get_hosts(spec)) == (False, True)
        [warning] = await pair.list_warnings(about_dns=True)
        assert "denied by a policy" in warning


async def test_name_services_end_with_the_last_pod_from_before_the_upgrade_of_the_relay():
    async with Clusters(has_dns=False).running() as pair:
        await pair.serve()
        address = get_hosts(await pair.start_pod())["db"]
        assert "Upgrade the relay" in (await pair.list_warnings(about_dns=True))[0]

        await pair.add_relay_pod("upgraded", has_dns=True)
        assert "dnsConfig" in await pair.start_pod(name="new")
        await asyncio.sleep(2 * LINGER_S)
        assert (await pair.list_names()).keys() == {"db"}
        await pair.end_pod()
        await asyncio.sleep(2 * LINGER_S)

        assert await pair.list_names() == {}
        assert (await pair.get_zone()).addresses == {"db.default": address}
        assert not (await pair.cluster.list(SERVICES, namespace="default")).items[1:]


async def test_only_the_source_decides_which_services_are_those_of_a_pods_peers():
    group = {KEYS.group_annotation: "ray", KEYS.group_size_annotation: "1"}

    async def list_peers(**options):
        placed = await pair.place(**options)
        await eventually(lambda: pair.target.pod(placed.delegate))
        pod = await pair.cluster.get(PODS, placed.delegate, namespace="default")
        return pod.metadata.annotations.get(KEYS.peer_services_annotation)

    async with Clusters().running() as pair:
        await pair.serve("head", selector={"role": "head"})

        assert await list_peers(name="head", notes=group, labels={"role": "head"}) == "head"
        assert await list_peers(name="b", notes={KEYS.peer_services_annotation: "head"}) is None


@pytest.mark.parametrize(
    ("allowed", "expected"),
    [
        ([{"port": 7000}, {"port": "admin"}, {"port": 53, "protocol": "UDP"}], [7000, 9000]),
        ([{"port": 7000, "endPort": 7002}], [7000, 7001, 7002]),
        ([{"port": 1024, "endPort": 65535}], []),
    ],
)
async def test_the_alias_of_a_pod_in_the_target_has_the_ports_that_policies_list(allowed, expected):
    spec = with_command("serve")
    spec["containers"][0]["ports"] = [{"name": "admin", "containerPort": 9000}]
    async with Clusters().running() as pair:
        await restrict_egress(pair.source.cluster, [{"ports": allowed}])
        await pair.serve(clusterIP="None", ports=None)
        placed = await pair.place(spec, labels={"app": "db"})
        endpoints = [build_endpoint("10.2.0.1"), build_endpoint("10.2.0.3", placed.uid)]
        await set_endpoints(pair.source.cluster, "db", endpoints, ports=())
        await asyncio.sleep(2 * UPDATE_S)

        aliases = (await pair.list_aliases()).values()
        assert [port.port for alias in aliases for port in alias.spec.ports] == expected
