"""Connections from remote pods to the Services of their source, through two in-memory relays."""

import asyncio

import pytest

from mcs.errors import Refused, Unavailable
from mcs.events.observations import DelegateGone
from mcs.events.subjects import delegate_channel
from mcs.kubernetes.kinds import PODS, SERVICES
from mcs.networking.open_services import API_SERVER, ServiceName
from mcs.ports import Stream
from mcs.relay.service_connections import (
    CLEANUP_INTERVAL_S,
    ENDED_LINGER_S,
    RECHECK_S,
    ServiceConnector,
)
from mcs.relay.service_requests import SERVICE_TOPIC
from mcs.runtime.counters import COUNTERS
from mcs.runtime.overdue_proxies import OVERDUE_S
from mcs.settings import SOURCE
from tests.relay.service_relays import CLIENT, Relays, create_pod, set_status
from tests.support.service_objects import (
    OPEN_TO_C2,
    build_endpoint,
    create_external_name,
    create_service,
    open_namespace,
    set_endpoints,
)

pytestmark = pytest.mark.virtual_time


async def echoes(connection):
    try:
        await connection.write(b"ping")
        return await connection.read() == b"ping"
    except Unavailable:
        return False


async def test_a_delegate_reaches_the_backend_and_can_half_close():
    async with Relays() as relays:
        connection = await relays.connect()
        assert await connection.read() == b"db-0"
        await connection.write(b"last words")
        await connection.finish_writing()

        assert [await connection.read() for _ in range(2)] == [b"last words", b""]


async def test_the_target_accepts_only_delegates_of_the_source_with_their_own_address(caplog):
    async with Relays() as relays:
        await create_pod(relays.target, "plain", "10.2.0.6")
        await relays.add_delegate("other-source", "10.2.0.7", source="c3")
        await relays.add_delegate("on-host", "10.2.0.8", hostNetwork=True)
        await relays.add_delegate("ended", "10.2.0.9")
        await set_status(relays.target, "ended", phase="Succeeded")
        before = COUNTERS["service_connections_refused", "unknown client"]

        assert {await relays.greet(f"10.2.0.{n}") for n in range(6, 11)} == {"reset"}
        assert COUNTERS["service_connections_refused", "unknown client"] == before + 5
        assert "client 10.2.0.6 cannot connect to Service db.default:5432" in caplog.text


async def test_a_delegate_may_connect_before_its_address_is_reported():
    async with Relays() as relays:
        await relays.add_delegate("new", "")
        connection = await relays.connect("10.2.0.6")
        await asyncio.sleep(3)
        await set_status(relays.target, "new", podIP="10.2.0.6")

        assert await connection.read() == b"db-0"


async def test_a_pod_that_takes_over_the_address_of_a_stale_delegate_is_refused():
    async with Relays() as relays:
        await create_pod(relays.target, "plain", CLIENT)

        assert await relays.greet() == "reset"


async def test_a_port_that_two_aliases_claim_leads_nowhere():
    async with Relays() as relays:
        await relays.add_alias(ServiceName("default", "other"))

        assert await relays.greet() == "reset"


async def test_a_hostile_target_cannot_use_a_pod_that_does_not_run_there():
    async with Relays() as relays:
        await open_namespace(relays.source, target="ALL")
        unplaced = await create_pod(relays.source, "unplaced")

        assert await relays.request() == "db-0"
        assert "does not run in cluster c3" in await relays.request(cluster="c3")
        assert "does not run in cluster c2" in await relays.request(proxy=unplaced)
        assert "does not run in cluster c2" in await relays.request(proxy="invented")
        with pytest.raises(Refused, match="malformed"):
            await relays.contexts["c2"].tunnels.open("c1", SERVICE_TOPIC, b"10.1.0.1:5432")


async def test_a_hostile_target_reaches_no_closed_service_and_no_other_port():
    async with Relays() as relays:
        await open_namespace(relays.source, "private", target="c3")
        await create_service(relays.source, namespace="private")
        hidden = await relays.add_backend("hidden", "10.1.0.2", "private")
        await set_endpoints(relays.source, "db", [hidden], namespace="private")
        await create_external_name(relays.source, "inside", "db.private.svc.cluster.local")
        await create_external_name(relays.source, "outside", "db.example.com")
        await create_external_name(relays.source, "same", "db.default.svc.cluster.local")
        await relays.listen("admin", "10.1.0.1", 22)

        for key in [("private", "db"), ("default", "inside"), ("default", "outside"), ("a", "b")]:
            assert "to.multicluster-scheduler/c2=enabled" in await relays.request(ServiceName(*key))
        assert "no ready pod for TCP port 22" in await relays.request(port=22)
        assert await relays.request(ServiceName("default", "same")) == "db-0"


@pytest.mark.parametrize("forgery", ["no selector", "extra slice", "false pod", "other namespace"])
async def test_endpoints_that_are_written_by_hand_need_the_label_of_the_service(forgery):
    async with Relays() as relays:
        await open_namespace(relays.source, "private", None)
        hidden = await relays.add_backend("hidden", "10.1.0.2", "private")
        references = {"false pod": relays.backend, "other namespace": hidden}
        uid = references[forgery]["targetRef"]["uid"] if forgery in references else ""
        await set_endpoints(relays.source, "db", [build_endpoint("10.1.0.2", uid)])
        if forgery == "no selector":
            await relays.source.patch(
                SERVICES, "db", {"spec": {"selector": None}}, namespace="default"
            )
        assert await relays.greet() == "reset"

        await relays.source.patch(
            SERVICES, "db", {"metadata": {"labels": OPEN_TO_C2}}, namespace="default"
        )
        assert await relays.greet() == "hidden"


async def test_only_a_pod_with_its_identity_reaches_the_api_server_while_the_label_lasts():
    async with Relays() as relays:
        await open_namespace(relays.source, value="all")
        await create_service(relays.source, "kubernetes", selector=None, ports=[{"port": 443}])
        await set_endpoints(relays.source, "kubernetes", [build_endpoint("10.0.0.1")], [6443])
        await relays.listen("api", "10.0.0.1", 6443)
        trusted = await relays.place("trusted", uses_source_identity=True)

        assert await relays.request(API_SERVER, 443, trusted) == "api"
        assert "not open" in await relays.request(API_SERVER, 443)
        await open_namespace(relays.source, value="services")
        assert "not open" in await relays.request(API_SERVER, 443, trusted)


def _select(app):
    return [{"podSelector": {"matchLabels": {"app": app}}}]


@pytest.mark.parametrize(
    ("app", "direction", "rules", "is_allowed"),
    [
        ("db", "Ingress", [], False),
        ("db", "Ingress", [{"from": _select("client"), "ports": [{"port": "sql"}]}], True),
        ("db", "Ingress", [{"from": _select("other")}], False),
        ("db", "Ingress", [{"from": [{"ipBlock": {"cidr": "10.0.0.0/8"}}]}], False),
        ("db", "Ingress", [{"from": [{"ipBlock": {"cidr": "0.0.0.0/0"}}]}], True),
        ("db", "Egress", [], True),
        ("client", "Egress", [], False),
        ("client", "Egress", [{"to": _select("db"), "ports": [{"port": "sql"}]}], True),
        ("client", "Egress", [{"to": _select("db"), "ports": [{"port": 80}]}], False),
        ("client", "Egress", [{"to": _select("other")}], False),
        ("client", "Ingress", [], True),
    ],
)
async def test_network_policies_apply_as_if_the_proxy_were_the_client(
    app, direction, rules, is_allowed
):
    async with Relays() as relays:
        await relays.add_policy(app, direction, rules)

        expected = "db-0" if is_allowed else f"the {direction.lower()} NetworkPolicies"
        assert expected in await relays.request()


async def test_connections_go_to_ready_backends_and_else_to_draining_ones():
    async with Relays() as relays:
        ready = [relays.backend, await relays.add_backend("db-1", "10.1.0.2")]
        starting = await relays.add_backend("starting", "10.1.0.3")
        draining = await relays.add_backend("draining", "10.1.0.4")
        starting["conditions"] = {"ready": False, "serving": False}
        draining["conditions"] = {"ready": False, "serving": True, "terminating": True}
        await set_endpoints(relays.source, "db", [*ready, starting, draining])
        assert {await relays.greet() for _ in range(30)} == {"db-0", "db-1"}

        affinity = {"spec": {"sessionAffinity": "ClientIP"}}
        await relays.source.patch(SERVICES, "db", affinity, namespace="default")
        assert len({await relays.greet() for _ in range(30)}) == 1

        await set_endpoints(relays.source, "db", [starting, draining])
        assert await relays.greet() == "draining"


async def test_the_name_of_a_pod_of_a_headless_service_leads_to_that_pod():
    async with Relays() as relays:
        await create_service(relays.source, "all", clusterIP="None")
        second = await relays.add_backend("db-1", "10.1.0.2")
        await set_endpoints(relays.source, "all", [relays.backend, second])

        names = {await relays.request(ServiceName("default", "all", "db-1")) for _ in range(10)}
        assert names == {"db-1"}


async def test_removing_the_label_resets_open_connections():
    async with Relays() as relays:
        connection = await relays.connect()
        await connection.read()
        await open_namespace(relays.source, value=None)
        await asyncio.sleep(2 * RECHECK_S)

        with pytest.raises(Unavailable):
            await connection.read()


async def test_removing_the_label_of_a_service_resets_connections_that_needed_that_label():
    async def set_labels(labels):
        patch = {"metadata": {"labels": labels}}
        await relays.source.patch(SERVICES, "db", patch, namespace="default")

    async with Relays() as relays:
        await relays.listen("outside", "10.9.0.1", 5432)
        await set_endpoints(relays.source, "db", [build_endpoint("10.9.0.1")])
        await set_labels(OPEN_TO_C2)
        connection = await relays.connect()
        assert b"outside" in await connection.read()

        # The label of the namespace stays, but does not cover this endpoint.
        await set_labels(None)
        await asyncio.sleep(2 * RECHECK_S)

        assert not await echoes(connection)


async def test_the_connections_of_an_ended_pod_deliver_their_last_data_and_are_then_reset():
    async with Relays() as relays:
        connection = await relays.connect()
        await connection.read()
        await set_status(relays.source, "client", phase="Succeeded")

        assert await relays.greet() == "reset"
        await asyncio.sleep(ENDED_LINGER_S / 2)
        assert await echoes(connection)
        await asyncio.sleep(ENDED_LINGER_S)
        assert not await echoes(connection)


async def test_a_terminating_pod_may_connect_but_not_long_after_its_grace_period():
    async with Relays() as relays:
        await relays.source.delete(PODS, "client", namespace="default", grace_s=30)
        await asyncio.sleep(29)
        assert await relays.greet() == "db-0"

        await asyncio.sleep(OVERDUE_S + 2)
        assert await relays.greet() == "reset"


async def test_the_relay_forgets_a_placement_only_after_both_its_delegate_and_its_proxy_are_gone():
    relays = Relays()
    connector = ServiceConnector(relays.contexts["c1"])
    relays.controllers = {"c1": [(SOURCE, lambda _: connector.run())]}
    async with relays:
        gone = DelegateGone(
            placement=f"{await relays.place('ended')}.1", namespace="default", name="ended"
        )
        relays.log.observe("c2", delegate_channel("c1"), gone)
        await relays.source.delete(PODS, "ended", namespace="default", grace_s=0)
        await asyncio.sleep(CLEANUP_INTERVAL_S + 1)

        assert list(connector._ledger.by_proxy) == [relays.proxy]
        assert await relays.greet() == "db-0"


async def test_a_relay_that_falls_behind_a_trimmed_log_reads_it_again_and_keeps_its_connections():
    async with Relays() as relays:
        connection = await relays.connect()
        await connection.read()
        relays.contexts["c1"].log.cut()
        missed = await relays.place("missed")
        # A compaction restates the live placements before the log is trimmed.
        first = relays.decide(relays.proxy, "client")
        relays.decide(missed, "missed")
        relays.log.broker.trim(Stream.DECISIONS, first)
        relays.contexts["c1"].log.mend()

        assert await relays.request(proxy=missed) == "db-0"
        await asyncio.sleep(2 * ENDED_LINGER_S)
        assert await echoes(connection)
