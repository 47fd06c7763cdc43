"""The source reaches remote pods through stand-ins, with real kubelets, kube-proxy and CoreDNS.

No packet can travel between the two clusters. The tests of outages come last.
"""

import asyncio
import copy
import json
import subprocess
from collections import Counter
from contextlib import asynccontextmanager

import pytest

from mcs.networking.stand_ins import StandInRoute, build_stand_in_manifest
from tests.containers.served_pods import (
    CLOSED_PORT,
    COUNT_PORT,
    ECHO_PORT,
    KEYS,
    PODS,
    REMOTE,
    SLICES,
    SOURCE,
    STAND_IN_NAMESPACE,
    STAND_INS,
    TARGET,
    build_deployment,
    build_pod,
    build_server,
    build_service,
    fetch,
    get_ready_condition,
    list_pods,
    list_stand_ins,
    run_clusters,
    run_in_client,
    wait_for,
    wait_until_ready,
)
from tests.docs.pages import blocks
from tools.cluster.api import ApiError
from tools.cluster.controlplane import KubectlFailed, Options

pytestmark = [pytest.mark.kubernetes, pytest.mark.needs("containerd", "coredns", "kube-router")]

PAGE = "workloads/services.md"


@pytest.fixture(scope="module")
def federation():
    with run_clusters(options=Options(network_policies=True)) as started:
        # The pods of most tests start in parallel.
        objects = [
            build_pod("spread-local", build_server("spread", {})),
            build_deployment("spread", build_server("spread"), replicas=3),
            build_service("spread"),
            build_deployment("headless", build_server("headless")),
            build_service("headless", clusterIP="None"),
            build_pod("single", build_server("single")),
            build_service("single", 80, ECHO_PORT, COUNT_PORT, CLOSED_PORT),
            build_pod("drained", build_server("drained", grace_s=10)),
            build_service("drained", ECHO_PORT),
        ]
        asyncio.run(started.planes[SOURCE].apply(objects))
        yield started


@asynccontextmanager
async def connect(pod, port):
    """Connect to the `podIP` of a pod. The test's host has a route to the source's pods."""
    reader, writer = await asyncio.open_connection(pod["status"]["podIP"], port)
    try:
        async with asyncio.timeout(100):
            yield reader, writer
    finally:
        writer.transport.abort()


async def echo(reader, writer):
    writer.write(b"ping\n")
    return await reader.readline() == b"ping\n"


async def list_endpoints(federation, service):
    selector = f"labelSelector=kubernetes.io/service-name%3D{service}"
    slices = await federation.planes[SOURCE].api.items(f"{SLICES}?{selector}")
    return [endpoint for each in slices for endpoint in each["endpoints"] or ()]


async def wait_for_response(federation, host, expected):
    await wait_for(
        federation,
        f"the response {expected!r} from {host}",
        lambda: fetch(federation, host),
        accept=lambda lines: any(expected in line for line in lines),
    )


async def wait_for_reason(federation, app, text):
    def says(pods):
        ready = [get_ready_condition(pod) for pod in pods]
        return any(
            each.get("reason") == "NotReachable" and text in each["message"] for each in ready
        )

    what = f"a pod of {app} that is not ready because of {text!r}"
    await wait_for(federation, what, lambda: list_pods(federation, app), accept=says)


async def test_endpoints_name_each_pod_and_traffic_is_spread_evenly(federation):
    pods = await wait_until_ready(federation, "spread", 4)
    expected = {(pod["metadata"]["uid"], pod["status"]["podIP"]) for pod in pods}
    await wait_for(
        federation,
        "responses from all pods",
        lambda: fetch(federation, "spread", 30),
        accept=lambda names: set(names) == {pod["metadata"]["name"] for pod in pods},
    )

    endpoints = await list_endpoints(federation, "spread")
    assert {(each["targetRef"]["uid"], each["addresses"][0]) for each in endpoints} == expected
    counts = Counter(await fetch(federation, "spread", 400))
    assert counts.keys() == {pod["metadata"]["name"] for pod in pods}
    assert counts.total() == 400
    # Each pod expects 100 requests, with a standard deviation of 9.
    assert all(50 < count < 150 for count in counts.values()), counts


async def test_the_api_server_proxies_to_a_remote_pod_and_to_its_service(federation):
    source = federation.planes[SOURCE]
    await wait_until_ready(federation, "single")

    for path in "pods/single:80", "services/single:p80":
        await wait_for(
            federation,
            f"a response through {path}",
            lambda path=path: source.kubectl(
                "get", f"--raw=/api/v1/namespaces/default/{path}/proxy/"
            ),
            accept=lambda text: text == "single\n",
            ignoring=(KubectlFailed,),
        )


async def test_a_headless_service_reaches_a_remote_deployment(federation):
    [pod] = await wait_until_ready(federation, "headless")

    await wait_for_response(federation, "headless", pod["metadata"]["name"])


async def test_half_closes_and_resets_reach_the_other_end(federation):
    [pod] = await wait_until_ready(federation, "single")

    async with connect(pod, COUNT_PORT) as (reader, writer):
        writer.write(bytes(3_000_000))
        writer.write_eof()
        assert await reader.read() == b"3000000\n"
    with pytest.raises(ConnectionResetError):
        async with connect(pod, CLOSED_PORT) as (reader, _):
            await reader.read()


async def test_connections_drain_during_the_grace_period_and_the_stand_in_is_removed(federation):
    [pod] = await wait_until_ready(federation, "drained")

    async with connect(pod, ECHO_PORT) as connection:
        assert await echo(*connection)
        await federation.planes[SOURCE].api.delete(f"{PODS}/drained")
        await wait_for(
            federation,
            "a terminating endpoint",
            lambda: list_endpoints(federation, "drained"),
            accept=lambda endpoints: any(each["conditions"]["terminating"] for each in endpoints),
        )
        await wait_for(
            federation,
            "a terminating delegate",
            lambda: federation.planes[TARGET].api.items(f"{PODS}?labelSelector=app%3Ddrained"),
            accept=lambda delegates: "deletionTimestamp" in delegates[0]["metadata"],
        )
        assert await echo(*connection)
        [stand_in] = await list_stand_ins(federation, pod)
        assert "deletionTimestamp" not in stand_in["metadata"]

    await wait_for(
        federation, "no stand-in", lambda: list_stand_ins(federation, pod), accept=lambda s: not s
    )


async def test_the_ports_of_a_stand_in_follow_the_services_without_a_restart(federation):
    source = federation.planes[SOURCE]
    [pod] = await wait_until_ready(federation, "headless")
    [before] = await list_stand_ins(federation, pod)

    async def is_open():
        try:
            async with connect(pod, ECHO_PORT) as connection:
                return await echo(*connection)
        except ConnectionError:
            return False

    assert not await is_open()
    await source.apply([build_service("echo", ECHO_PORT, selector={"app": "headless"})])
    await wait_for(federation, "an open port", is_open)
    await source.kubectl("delete", "service", "echo")
    await wait_for(federation, "a closed port", is_open, accept=lambda opened: not opened)

    [after] = await list_stand_ins(federation, pod)
    assert after["status"]["containerStatuses"] == before["status"]["containerStatuses"]


async def test_a_node_drain_replaces_the_stand_in_while_the_service_keeps_responding(federation):
    source = federation.planes[SOURCE]
    [pod] = await wait_until_ready(federation, "single")
    [old] = await list_stand_ins(federation, pod)
    await wait_for_response(federation, "single", "single")
    selector = f"--pod-selector={KEYS.stand_in_label}={pod['metadata']['uid']}"
    # The cluster has only one node, which must stay schedulable for the replacement.
    await source.kubectl("drain", old["spec"]["nodeName"], selector, "--dry-run=server")
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": old["metadata"]}
    await source.api.create(f"{STAND_INS}/{old['metadata']['name']}/eviction", eviction)

    async def is_replaced():
        assert await fetch(federation, "single") == ["single"]
        uids = [each["metadata"]["uid"] for each in await list_stand_ins(federation, pod)]
        return old["metadata"]["uid"] not in uids

    await wait_for(federation, "the end of the old stand-in", is_replaced)

    [after], [new] = await list_pods(federation, "single"), await list_stand_ins(federation, pod)
    assert after["status"]["podIP"] == new["status"]["podIP"] != old["status"]["podIP"]
    assert get_ready_condition(after) == get_ready_condition(pod)


async def test_a_pod_that_is_running_already_has_its_address(federation):
    source = federation.planes[SOURCE]
    template = build_server("job", REMOTE | {KEYS.stand_in_annotation: "80"})
    template["spec"]["restartPolicy"] = "Never"
    await source.apply([build_pod("job", template)])

    pod = await source.api.wait_pod("job", "Running", timeout_s=120)

    assert await fetch(federation, pod["status"]["podIP"]) == ["job"]


async def test_the_network_policies_of_the_source_apply_to_the_original_client(federation):
    source = federation.planes[SOURCE]
    [pod] = await wait_until_ready(federation, "single")

    for allowed, expected in ("nobody", "reset by peer"), ("client", "single"):
        ingress = [{"from": [{"podSelector": {"matchLabels": {"app": allowed}}}]}]
        policy = {
            "apiVersion": "networking.k8s.io/v1",
            "kind": "NetworkPolicy",
            "metadata": {"name": "single"},
            "spec": {"podSelector": {"matchLabels": {"app": "single"}}, "ingress": ingress},
        }
        await source.apply([policy])
        await wait_for_response(federation, "single", expected)
    with pytest.raises(ConnectionResetError):
        async with connect(pod, ECHO_PORT) as (reader, _):
            await reader.read()
    await source.kubectl("delete", "networkpolicy", "single")


async def test_an_unrelated_pod_cannot_use_the_relay_even_with_the_uid_of_a_stand_in(federation):
    [pod] = await wait_until_ready(federation, "single")
    [stand_in] = await list_stand_ins(federation, pod)
    uid = stand_in["metadata"]["uid"]

    async def greet(**fields):
        script = f"printf '%s\\nhello\\n' '{json.dumps(fields)}' | nc mcs-relay.mcs-system 10200"
        return await run_in_client(federation, script)

    assert "does not recognize" in await greet(uid=uid)
    assert "hello" not in await greet(uid=uid, port=ECHO_PORT, client="10.0.0.1")


async def test_the_agent_can_create_only_stand_ins_and_only_in_their_namespace(federation):
    source = federation.planes[SOURCE]
    agent = await source.api_for("mcs-system/mcs-agent")
    route = StandInRoute(target=TARGET, namespace="default", name="a")
    options = {"image": "mcs-stand-in", "mcs_namespace": "mcs-system", "namespace_uid": "u"}
    valid = build_stand_in_manifest("a", "u", route, KEYS, **options)
    await agent.create(f"{STAND_INS}?dryRun=All", valid)
    secret = {"name": "A", "valueFrom": {"secretKeyRef": {"name": "a", "key": "a"}}}
    attempts = [(PODS, valid)]
    for in_spec, in_container in (
        ({"automountServiceAccountToken": True}, {}),
        ({"volumes": [{"name": "a", "secret": {"secretName": "a"}}]}, {}),
        ({"nodeName": f"{SOURCE}-node"}, {}),
        ({}, {"image": "shell"}),
        ({}, {"command": ["sh"]}),
        ({}, {"env": [secret]}),
        ({}, {"readinessProbe": {"exec": {"command": ["sh"]}}}),
        ({}, {"lifecycle": {"postStart": {"exec": {"command": ["sh"]}}}}),
    ):
        manifest = copy.deepcopy(valid)
        manifest["spec"] |= in_spec
        manifest["spec"]["containers"][0] |= in_container
        attempts.append((STAND_INS, manifest))

    for path, manifest in attempts:
        with pytest.raises(ApiError, match=r"mcs-agent-(pods|stand-in-image)"):
            await agent.create(f"{path}?dryRun=All", manifest)
    [pod] = await wait_until_ready(federation, "single")
    [stand_in] = await list_stand_ins(federation, pod)
    path = f"{STAND_INS}/{stand_in['metadata']['name']}"
    with pytest.raises(ApiError, match="mcs-agent-pods"):
        await agent.merge(f"{path}/status", {"status": {"podIP": "10.0.0.1"}})
    containers = [stand_in["spec"]["containers"][0] | {"image": "shell"}]
    with pytest.raises(ApiError, match="mcs-agent-pods"):
        await agent.merge(path, {"spec": {"containers": containers}})
    namespace = await source.api.get(f"/api/v1/namespaces/{STAND_IN_NAMESPACE}")
    assert namespace["metadata"]["labels"]["pod-security.kubernetes.io/enforce"] == "restricted"


async def test_a_pod_is_not_ready_while_a_setting_of_its_service_excludes_it(federation):
    source = federation.planes[SOURCE]
    await wait_until_ready(federation, "headless")

    for spec, text in (
        ({"internalTrafficPolicy": "Local"}, "Set internalTrafficPolicy: Cluster"),
        ({"type": "NodePort", "externalTrafficPolicy": "Local"}, "Set externalTrafficPolicy"),
        ({"protocol": "UDP"}, "only TCP"),
    ):
        await source.apply([build_service("odd", selector={"app": "headless"}, **spec)])
        await wait_for_reason(federation, "headless", text)
        await source.kubectl("delete", "service", "odd")
    await wait_until_ready(federation, "headless")


async def test_the_example_of_the_manual_works(federation):
    await federation.planes[SOURCE].apply(blocks(PAGE, "yaml")[0])
    await wait_until_ready(federation, "web")

    await wait_for_response(federation, "web", "it works")


@pytest.mark.soak
async def test_a_pod_is_not_ready_while_the_network_of_its_target_blocks_the_relay(federation):
    source, target = federation.planes[SOURCE], federation.planes[TARGET]
    # This relay runs in the node's network, which no NetworkPolicy blocks, so drop the packets.
    # In the table `filter`, kube-router would accept them first.
    iptables = [*target.machine.enter_network, "iptables", "--table=mangle"]
    rule = ("OUTPUT", "-p", "tcp", "--dport", "7100", "-j", "DROP")
    await asyncio.to_thread(subprocess.check_call, [*iptables, "-A", *rule])
    await source.apply([build_pod("shut", build_server("shut")), build_service("shut", 7100)])

    await wait_for_reason(federation, "shut", "cannot connect to port 7100")
    await asyncio.to_thread(subprocess.check_call, [*iptables, "-D", *rule])
    await wait_until_ready(federation, "shut")


@pytest.mark.soak
@pytest.mark.parametrize(
    ("cluster", "text"),
    [
        (TARGET, f"relay of cluster {TARGET} does not respond"),
        (SOURCE, "cannot connect to mcs-relay"),
    ],
)
async def test_a_pod_is_not_ready_while_a_relay_is_down(federation, cluster, text):
    [pod] = await wait_until_ready(federation, "single")

    async with connect(pod, ECHO_PORT) as (reader, writer):
        assert await echo(reader, writer)
        federation.relays[cluster].kill()
        try:
            with pytest.raises(ConnectionResetError):
                await reader.read()
            await wait_for_reason(federation, "single", text)
        finally:
            await federation.relays[cluster].start()

    await wait_until_ready(federation, "single")
    assert await fetch(federation, pod["status"]["podIP"]) == ["single"]
