"""The life of stand-in pods, and their effect on the addresses and the readiness of proxies."""

import asyncio

import pytest

from mcs.agent.stand_ins.controller import CREATE_INTERVAL_S, START_TIMEOUT_S
from mcs.errors import Forbidden, Unreachable
from mcs.events.observations import Phase
from mcs.kubernetes.kinds import NAMESPACES, PODS, SERVICES
from tests.support.feedback_source import condition
from tests.support.gateway_source import HTTP
from tests.support.members import KEYS
from tests.support.stand_in_source import NAMESPACE, StandInSource, run_source, show
from tools.polling import eventually

DECLARED = {"containers": [{"name": "main", "image": "a", "ports": [{"containerPort": 9000}]}]}


async def get_message(proxy):
    return condition(await proxy.pod(), "Ready").message


async def test_a_served_pod_is_running_and_ready_only_with_the_address_of_a_ready_stand_in():
    async with run_source() as source:
        proxy = await source.add_pod(**DECLARED)
        [stand_in] = await source.list_stand_ins()
        assert (stand_in.route.ports, stand_in.route.tested_ports) == ((8888, 9000), (8888,))
        assert await show(proxy) == ("Pending", None, None)

        await source.start_stand_in(ready="False")
        assert await show(proxy) == ("Pending", None, None)
        await source.start_stand_in()

        assert await show(proxy) == ("Running", "10.1.0.1", None)
        assert await source.slices() == {}
        assert source.target.asked == []


@pytest.mark.parametrize(
    ("service", "pod", "ports"),
    [
        (False, {}, None),
        (False, DECLARED, (9000,)),
        (False, {"annotation": "true"}, ()),
        (False, {"annotation": "81, 80"}, (80, 81)),
        (False, {"annotation": "80,65536"}, None),
        ({"clusterIP": "None"}, {}, (8888,)),
        ({"publishNotReadyAddresses": True}, {}, (8888,)),
        (True, {"annotation": "false"}, None),
        (True, {"hostNetwork": True}, None),
    ],
)
async def test_only_pods_that_serve_clients_get_a_stand_in(service, pod, ports):
    async with run_source(service=service) as source:
        await source.add_pod(**pod)

        found = [stand_in.route.ports for stand_in in await source.list_stand_ins()]
        assert found == ([] if ports is None else [ports])
        assert ("InvalidAnnotation" in await source.events()) == ("65536" in str(pod))


@pytest.mark.parametrize("options", [{"has_relay": False}, {"image": ""}, {"joined": ("c2",)}])
async def test_a_pod_gets_no_stand_in_without_two_relays_or_with_joined_networks(options):
    async with run_source(**options) as source:
        proxy = await source.add_pod()

        assert await source.list_stand_ins() == []
        assert await show(proxy) == ("Running", "10.0.0.7" if "joined" in options else None, None)


async def test_a_service_switches_between_the_gateway_and_a_stand_in_but_never_has_both():
    async with run_source(has_relay=False) as source:
        proxy = await source.add_pod()
        assert await source.slice()

        source.report_relay(True)
        await asyncio.sleep(1)
        assert (await source.slice(), await show(proxy)) == (None, ("Running", None, "Connecting"))
        await source.start_stand_in()
        assert (await source.slice(), await show(proxy)) == (None, ("Running", "10.1.0.1", None))

        source.report_relay(False)
        await asyncio.sleep(1)
        assert await source.slice()
        assert await show(proxy) == ("Running", None, None)
        assert all(stand_in.is_terminating for stand_in in await source.list_stand_ins())


async def test_the_route_of_a_stand_in_follows_the_services_and_the_labels_of_its_pod():
    async with run_source() as source:
        proxy = await source.add_pod()
        name = await source.start_stand_in()

        ports = {"spec": {"ports": [HTTP | {"targetPort": 81}]}}
        await source.cluster.patch(SERVICES, "web", ports, namespace="default")
        await asyncio.sleep(1)
        assert [each.route.ports for each in await source.list_stand_ins()] == [(81,)]
        labels = {"metadata": {"labels": {"app": "other"}}}
        await source.cluster.patch(PODS, "a", labels, namespace="default")
        await asyncio.sleep(1)

        [stand_in] = await source.list_stand_ins()
        assert (stand_in.name, stand_in.route.labels["app"]) == (name, "other")
        assert await show(proxy) == ("Running", "10.1.0.1", None)


async def test_a_terminating_stand_in_serves_until_its_replacement_is_ready():
    async with run_source() as source:
        proxy = await source.add_pod()
        await source.cluster.delete(PODS, await source.start_stand_in(), namespace=NAMESPACE)
        await asyncio.sleep(1)

        await source.start_stand_in("10.1.0.2", ready="False")
        assert await show(proxy) == ("Running", "10.1.0.1", None)
        await source.start_stand_in("10.1.0.2")
        assert await show(proxy) == ("Running", "10.1.0.2", None)


async def test_a_proxy_loses_the_address_of_a_failed_stand_in_which_is_then_replaced():
    async with run_source() as source:
        proxy = await source.add_pod()
        await source.start_stand_in()

        await source.start_stand_in(phase="Failed")

        assert await show(proxy) == ("Running", None, "Connecting")
        assert [each.has_ended for each in await source.list_stand_ins()] == [False]


async def test_a_stand_in_outlives_the_grace_period_of_its_pod_and_is_deleted_when_the_pod_ends():
    async with run_source() as source:
        proxy = await source.add_pod()
        await source.start_stand_in()

        await source.cluster.delete(PODS, "a", namespace="default")
        await asyncio.sleep(10)
        assert [each.is_terminating for each in await source.list_stand_ins()] == [False]
        proxy.observe(Phase.SUCCEEDED)
        await asyncio.sleep(3)

        assert [each.is_terminating for each in await source.list_stand_ins()] == [True]


async def test_a_new_leader_keeps_ready_pods_and_deletes_the_stand_ins_of_deleted_pods():
    async with run_source() as first:
        kept = await first.add_pod("a")
        await first.start_stand_in()
        await first.add_pod("b")
    await first.cluster.patch(PODS, "b", {"metadata": {"finalizers": None}}, namespace="default")
    await first.cluster.delete(PODS, "b", namespace="default", grace_s=0)

    async with StandInSource(log=first.log, cluster=first.cluster).acting() as second:
        await asyncio.sleep(10)

        assert second.writes == [("delete", "")]
        assert [each.proxy for each in await second.list_stand_ins()] == [kept.uid]
        assert await show(kept) == ("Running", "10.1.0.1", None)


async def test_a_proxy_shows_the_problem_that_its_stand_in_logs():
    async with run_source() as source:
        proxy = await source.add_pod(owners=())
        await source.start_stand_in()

        source.last_log_line = "unreachable: the relay of cluster c2 does not respond"
        await source.start_stand_in(ready="False")
        assert await show(proxy) == ("Running", "10.1.0.1", "Connecting")
        await asyncio.sleep(10)

        assert (await get_message(proxy)).endswith(": the relay of cluster c2 does not respond")
        assert (await source.events())["NotReachable"] == await get_message(proxy)
        await source.start_stand_in()
        assert await show(proxy) == ("Running", "10.1.0.1", None)


@pytest.mark.parametrize(
    ("status", "text"),
    [
        ({"containerStatuses": [{"state": {"waiting": {"reason": "ErrImagePull"}}}]}, "ErrImage"),
        ({"conditions": [{"type": "PodScheduled", "status": "False", "reason": "Full"}]}, "Full"),
        ({}, "does not become ready"),
    ],
)
async def test_a_proxy_stops_waiting_for_a_stand_in_that_does_not_start(status, text):
    async with run_source() as source:
        proxy = await source.add_pod()
        name = await source.start_stand_in(None, ready="False", phase="Pending", **status)
        await asyncio.sleep(START_TIMEOUT_S + 5)

        assert await show(proxy) == ("Running", None, "NotReachable")
        assert text in await get_message(proxy)
        assert (await get_message(proxy)).endswith(f"--namespace {NAMESPACE} {name}")


@pytest.mark.parametrize("error", [Forbidden("exceeded quota"), Unreachable("a webhook failed")])
async def test_a_proxy_shows_why_its_stand_in_is_refused_and_the_creation_is_repeated(error):
    async def refuse(request):
        if request.verb == "create" and request.namespace == NAMESPACE:
            raise error

    async with run_source() as source:
        source.cluster.before = refuse
        proxy = await source.add_pod()
        assert (await get_message(proxy)).endswith(str(error))

        source.cluster.before = None
        await asyncio.sleep(CREATE_INTERVAL_S)
        await source.start_stand_in()
        assert await show(proxy) == ("Running", "10.1.0.1", None)


@pytest.mark.parametrize(
    ("service", "text"),
    [
        ({"internalTrafficPolicy": "Local"}, "Set internalTrafficPolicy: Cluster"),
        ({"externalTrafficPolicy": "Local"}, "Set externalTrafficPolicy: Cluster"),
        ({"ipFamilies": ["IPv6"]}, "has only IPv6"),
        ({"ports": [HTTP | {"protocol": "UDP"}]}, "only TCP"),
        ({"ports": [{"port": 10199}]}, "reserve port 10199"),
        ({"ports": [HTTP, {"port": 53, "protocol": "UDP"}], "ipFamilies": ["IPv6", "IPv4"]}, None),
        ({"clusterIP": "None", "ports": None, "internalTrafficPolicy": "Local"}, None),
    ],
)
async def test_a_pod_is_not_ready_if_its_service_cannot_use_a_stand_in(service, text):
    async with run_source(service=service) as source:
        proxy = await source.add_pod()
        await source.start_stand_in()

        assert await show(proxy) == ("Running", "10.1.0.1", text and "NotReachable")
        assert text is None or text in await get_message(proxy)


@pytest.mark.parametrize(
    ("service", "pod"),
    [
        (True, {"restartPolicy": "Never"}),
        (True, {"restartPolicy": "OnFailure"}),
        ({"clusterIP": "None"}, {"subdomain": "web"}),
        ({"publishNotReadyAddresses": True}, {}),
    ],
)
async def test_peers_and_pods_that_run_to_completion_become_ready_without_a_stand_in(service, pod):
    async with run_source(service=service) as source:
        proxy = await source.add_pod(**pod)
        await eventually(lambda: show(proxy), accept=lambda shown: shown[0] == "Running")

        assert condition(await proxy.pod(), "Ready").status == "True"
        assert [each.route.tested_ports for each in await source.list_stand_ins()] == [()]


async def test_a_pod_with_the_label_of_a_stand_in_in_another_namespace_is_ignored():
    async with run_source() as source:
        proxy = await source.add_pod()
        await source.create_pod(name="forged", labels={KEYS.stand_in_label: proxy.uid})
        ready = [{"type": "Ready", "status": "True"}]
        await source.set_status("forged", phase="Running", podIP="10.6.6.6", conditions=ready)
        await asyncio.sleep(1)

        assert await show(proxy) == ("Pending", None, None)
        assert (await source.pod("forged")).metadata.deletion_timestamp is None


async def test_a_stand_in_may_run_on_the_nodes_of_the_relay_and_not_on_those_of_an_impostor():
    def place(pool):
        term = {"matchExpressions": [{"key": pool, "operator": "Exists"}]}
        required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}
        return {
            "nodeSelector": {"pool": pool},
            "tolerations": [{"key": pool, "operator": "Exists"}],
            "affinity": {"nodeAffinity": required},
        }

    async with run_source() as source:
        await source.cluster.create(NAMESPACES, {"metadata": {"name": "mcs-system"}})
        for namespace, pool in ("mcs-system", "infra"), ("default", "gpu"):
            metadata = {"name": "relay", "labels": {"app.kubernetes.io/name": "mcs-relay"}}
            relay = {"metadata": metadata, "spec": DECLARED | place(pool) | {"nodeName": "n1"}}
            await source.cluster.create(PODS, relay, namespace=namespace)
        await source.add_pod()

        [stand_in] = await source.list_stand_ins()
        spec = (await source.cluster.read(PODS, stand_in.name, namespace=NAMESPACE))["spec"]
        assert spec["nodeSelector"] == {"pool": "infra", "kubernetes.io/os": "linux"}
        assert spec["affinity"] == place("infra")["affinity"]
        assert spec["tolerations"][2:] == place("infra")["tolerations"]
        assert "runAsUser" not in spec["securityContext"]
