"""Remote pods use the Services of their source, on real kubelets with no route between clusters.

The source runs PostgreSQL as the StatefulSet `db`, and an echo server as the StatefulSet `echo`.
The target has a decoy that is also named `db`.
"""

# ruff: noqa: T201 (pytest shows the output of a failed test)

import asyncio
import json
from pathlib import Path

import pytest

from mcs.names import TARGET_LABELS, Keys
from tests.containers.python import with_python
from tools.cluster.api import ApiError
from tools.cluster.controlplane import KubectlFailed, Options
from tools.federation import Federation, keep_stopped
from tools.installation import postgresql
from tools.polling import eventually

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.soak,
    pytest.mark.needs("containerd", "coredns", "kube-router", "postgresql"),
]

KEYS = Keys()
REMOTE = {KEYS.elect_annotation: "", KEYS.clustername_annotation: "c2"}
PROBE = ["python3", "-c", (Path(__file__).parent / "tcp_probe.py").read_text()]
CLIENT, PLAIN = "c1-default-client", "plain"
SERVICES = "/api/v1/namespaces/default/services"
ALIASES = "/api/v1/namespaces/mcs-system/services"
LIMIT_S = 150
NO_SUCH_NAME = "no such name"


def build_spec(*command, **container):
    """Return the spec of a pod that has Python and PostgreSQL."""
    containers = [{"name": "main", "image": "shell", "command": list(command), **container}]
    spec = {"containers": containers, "terminationGracePeriodSeconds": 0}
    return with_python(spec, str(postgresql.locate()), *postgresql.SHARED_FOLDERS)


def build_pod(name, spec, annotations=None):
    metadata = {"name": name, "labels": {"app": name}, "annotations": annotations or {}}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def build_service(name, app="echo", port=7000, **spec):
    spec = {"selector": {"app": app}, "ports": [{"port": port}], **spec}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec}


def build_stateful_set(name, service, spec):
    template = {"metadata": {"labels": {"app": name}}, "spec": spec}
    selector = {"matchLabels": {"app": name}}
    return {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": name},
        "spec": {"serviceName": service, "selector": selector, "template": template},
    }


async def set_consent(source, value):
    labels = {f"{TARGET_LABELS}c2": value}
    await source.api.merge("/api/v1/namespaces/default", {"metadata": {"labels": labels}})


async def wait_until_ready(plane, name):
    def is_ready(pod):
        return any(item["ready"] for item in pod["status"].get("containerStatuses", ()))

    await plane.api.wait(f"/api/v1/namespaces/default/pods/{name}", is_ready, LIMIT_S)


@pytest.fixture(scope="module")
def federation():
    # An alias can have the cluster IP of its Service only if both clusters use the same range.
    options = Options(service_cidr="10.96.0.0/16", network_policies=True)
    roles = {"c1": "--source", "c2": "--target"}
    made = Federation("c1", "c2", options=options, roles=roles, relays=True)

    async def start():
        await made.start()
        source, target = made.planes.values()
        await set_consent(source, "services")
        ready = {"tcpSocket": {"port": 5432}, "periodSeconds": 1}
        database = build_spec("sh", "-c", postgresql.START_SCRIPT, readinessProbe=ready)
        database["securityContext"] = {"runAsUser": 65534}
        ready = {"tcpSocket": {"port": 7000}, "periodSeconds": 2}
        echo = build_spec(*PROBE, "serve", "7000", readinessProbe=ready)
        await source.apply(
            [
                build_service("db", "db", 5432, clusterIP="None"),
                build_stateful_set("db", "db", database),
                build_service("echo", clusterIP="10.96.77.77"),
                build_stateful_set("echo", "echoes", echo),
            ]
        )
        decoy = build_pod(PLAIN, build_spec(*PROBE, "serve", "5432"))
        await target.apply([decoy, build_service("db", PLAIN, 5432)])
        await asyncio.gather(*(wait_until_ready(source, name) for name in ("db-0", "echo-0")))
        await source.apply([build_pod("client", build_spec("sleep", "3600"), REMOTE)])
        await asyncio.gather(*(wait_until_ready(target, name) for name in (CLIENT, PLAIN)))

    try:
        asyncio.run(start())
        yield made
    except BaseException:
        print(made.format_log_tails())
        raise
    finally:
        made.close()


async def probe(federation, *arguments, pod=CLIENT):
    """Run a client of `tcp_probe` in a pod of the target, and return its output."""
    return (await federation.planes["c2"].kubectl("exec", pod, "--", *PROBE, *arguments)).strip()


async def expect_greeting(federation, host, expected, port="7000", pod=CLIENT):
    await eventually(
        lambda: probe(federation, "greet", host, port, pod=pod),
        accept=lambda output: output == expected,
        what=f"the response {expected!r} from {host}",
        interval_s=1,
    )


async def start_in_background(federation, command):
    """Start a client of the echo server, and return its task once it is connected."""
    target, marker = federation.planes["c2"], f"/tmp/{command}"
    await target.kubectl("exec", CLIENT, "--", "rm", "-f", marker)
    task = asyncio.create_task(probe(federation, command, "echo", "7000", marker))
    await eventually(
        lambda: target.kubectl("exec", CLIENT, "--", "ls", marker),
        ignoring=(KubectlFailed,),
        interval_s=0.5,
    )
    return task


async def test_a_job_uses_postgresql_in_the_source_at_once_and_the_decoy_gets_nothing(federation):
    source, target = federation.planes.values()
    # The alias of this Service does not exist before the Job's pod is placed.
    await source.apply(
        [build_service("pg", "db", 6432, ports=[{"port": 6432, "targetPort": 5432}])]
    )
    hosts = ["pg -p 6432", "$PG_SERVICE_HOST -p $PG_SERVICE_PORT", "db", "db-0.db"]
    hosts += ["db.default", "db.default.svc", "db-0.db.default.svc.cluster.local"]
    script = " && ".join(
        f"psql -At -U app -d postgres -h {h} -c 'show cluster_name'" for h in hosts
    )
    spec = build_spec("sh", "-c", script) | {"restartPolicy": "Never"}
    template = {"metadata": {"annotations": REMOTE}, "spec": spec}
    job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "query"}}
    await source.apply([job | {"spec": {"backoffLimit": 0, "template": template}}])

    ended = await source.api.wait(
        "/apis/batch/v1/namespaces/default/jobs/query",
        lambda found: found["status"].get("succeeded") or found["status"].get("failed"),
        LIMIT_S,
    )

    assert await source.kubectl("logs", "job/query") == "source\n" * len(hosts)
    assert ended["status"].get("succeeded") == 1
    assert "connect" not in await target.kubectl("logs", PLAIN)
    assert await probe(federation, "greet", "db", "5432", pod=PLAIN) == PLAIN
    assert "connect" in await target.kubectl("logs", PLAIN)


async def test_a_client_that_half_closes_gets_its_response_also_at_the_cluster_ip(federation):
    assert await probe(federation, "greet", "echo", "7000") == "echo-0"
    assert await probe(federation, "greet", "10.96.77.77", "7000") == "echo-0"


async def test_services_that_are_created_after_the_pod_become_reachable(federation):
    source = federation.planes["c1"]
    external = build_service("named")
    external["spec"] = {"type": "ExternalName", "externalName": "echo.default.svc.cluster.local"}
    await source.apply([build_service("late"), build_service("echoes", clusterIP="None"), external])

    hosts = ["late", "late.default.svc.cluster.local.", "echoes", "echo-0.echoes", "named"]
    await asyncio.gather(*(expect_greeting(federation, host, "echo-0") for host in hosts))


async def test_a_remote_pod_reaches_a_remote_backend_through_its_stand_in(federation):
    source, target = federation.planes.values()
    server = build_pod("far", build_spec(*PROBE, "serve", "7000"), REMOTE)
    await source.apply([build_service("far", "far"), server])
    await wait_until_ready(source, "far")

    [alias] = [
        item for item in await target.api.items(ALIASES) if "-far-" in item["metadata"]["name"]
    ]
    await expect_greeting(federation, alias["spec"]["clusterIP"], "far")


@pytest.mark.parametrize("options", [[], ["--server-side", "--force-conflicts"]])
async def test_the_owner_of_the_target_can_take_over_the_name_of_a_service(federation, options):
    source, target = federation.planes.values()
    name, pod = f"wanted-{len(options)}", "c1-default-own-dns"
    # Only a pod that does not use the relay's DNS server needs a name Service.
    searches = [f"{prefix}cluster.local" for prefix in ("default.svc.", "svc.")]
    config = {"nameservers": [target.machine.networks[0].host], "searches": searches}
    spec = build_spec("sleep", "3600") | {"dnsPolicy": "None", "dnsConfig": config}
    await source.apply([build_pod("own-dns", spec, REMOTE)])
    await wait_until_ready(target, pod)
    await source.apply([build_service(name)])
    await expect_greeting(federation, name, "echo-0", pod=pod)

    own = json.dumps(build_service(name, PLAIN, 5432))
    await target.kubectl("apply", *options, "-f", "-", stdin=own)

    await expect_greeting(federation, name, PLAIN, "5432", pod=pod)
    await eventually(
        lambda: source.kubectl("events", "--for", "pod/own-dns"),
        accept=lambda events: f"another Service named {name}.default" in events,
        interval_s=1,
    )
    assert await probe(federation, "greet", name, "7000") == "echo-0"


async def test_other_pods_of_the_target_cannot_use_an_alias(federation):
    target = federation.planes["c2"]
    spec = build_spec("sleep", "3600") | {"hostNetwork": True}
    await target.apply([build_pod("on-host", spec)])
    await wait_until_ready(target, "on-host")

    attempts = (
        probe(federation, "greet", "10.96.77.77", "7000", pod=p) for p in (PLAIN, "on-host")
    )
    assert await asyncio.gather(*attempts) == ["reset", "reset"]
    assert "only pods from cluster c1 may connect" in federation.relays["c2"].tail()


async def test_the_agent_may_write_no_other_service_in_the_namespace_of_mcs(federation):
    target = federation.planes["c2"]
    agent = await target.api_for("mcs-system/mcs-agent")
    [alias] = [
        item for item in await target.api.items(ALIASES) if "-echo-" in item["metadata"]["name"]
    ]
    metadata = {"name": "alias-test", "labels": alias["metadata"]["labels"]}
    spec = {key: alias["spec"][key] for key in ("selector", "ports")}
    dry_run = f"{ALIASES}?dryRun=All"
    await agent.create(dry_run, {"metadata": metadata, "spec": spec})

    for change in (
        {"selector": {"app.kubernetes.io/name": "mcs-agent"}},
        {"ports": [{"port": 80, "targetPort": 10200}]},
        {"ports": [{"port": 80, "targetPort": "metrics"}]},
        {"type": "NodePort"},
        {"externalIPs": ["192.0.2.1"]},
    ):
        with pytest.raises(ApiError, match="the agent of mcs may write only"):
            await agent.create(dry_run, {"metadata": metadata, "spec": spec | change})
    with pytest.raises(ApiError, match="the agent of mcs may write only"):
        await agent.create(dry_run, {"metadata": metadata | {"name": "nats"}, "spec": spec})
    with pytest.raises(ApiError, match="the agent of mcs may write only"):
        await agent.delete(f"{ALIASES}/mcs-relay?dryRun=All")


async def test_the_agent_may_write_only_dns_zones_among_the_config_maps_of_mcs(federation):
    agent = await federation.planes["c2"].api_for("mcs-system/mcs-agent")
    path = "/api/v1/namespaces/mcs-system/configmaps"
    await agent.create(f"{path}?dryRun=All", {"metadata": {"name": "mcs-dns-test"}})

    with pytest.raises(ApiError, match="the agent of mcs may write only"):
        await agent.create(f"{path}?dryRun=All", {"metadata": {"name": "nats"}})
    with pytest.raises(ApiError, match="the agent of mcs may write only"):
        await agent.delete(f"{path}/kube-root-ca.crt?dryRun=All")


async def test_the_network_policies_of_the_source_apply(federation):
    source = federation.planes["c1"]
    for app, direction in (("echo", "Ingress"), ("client", "Egress")):
        spec = {"podSelector": {"matchLabels": {"app": app}}, "policyTypes": [direction]}
        policy = {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "spec": spec}
        await source.apply([policy | {"metadata": {"name": "deny"}}])
        try:
            await expect_greeting(federation, "echo", "reset")
            assert f"the {direction.lower()} NetworkPolicies" in federation.relays["c1"].tail()
        finally:
            await source.kubectl("delete", "networkpolicy/deny")
        await expect_greeting(federation, "echo", "echo-0")


async def test_removing_the_label_resets_open_connections_and_refuses_new_ones(federation):
    source = federation.planes["c1"]
    held = await start_in_background(federation, "hold")
    await set_consent(source, None)
    try:
        assert await held == "reset"
        assert await probe(federation, "greet", "10.96.77.77", "7000") == "reset"
        # The name must not lead to the target's decoy either.
        await expect_greeting(federation, "db", NO_SUCH_NAME, "5432")
    finally:
        await set_consent(source, "services")
    await expect_greeting(federation, "echo", "echo-0")


async def test_a_transfer_outlives_both_agents_and_a_short_partition(federation):
    target = federation.planes["c2"]
    transfer = await start_in_background(federation, "transfer")
    async with keep_stopped(federation.agents["c1"]), keep_stopped(federation.agents["c2"]):
        assert await probe(federation, "greet", "echo", "7000") == "echo-0"
        target.machine.cut()
        try:
            await asyncio.wait({transfer}, timeout=10)
        finally:
            target.machine.heal()
        await expect_greeting(federation, "echo", "echo-0")
        await asyncio.wait({transfer}, timeout=10)
    await target.kubectl("exec", CLIENT, "--", "rm", "/tmp/transfer")

    size, sent, received = (await transfer).split()

    print(f"echoed {int(size) >> 20} MiB")
    assert int(size) > 32 << 20
    assert sent == received


@pytest.mark.parametrize("cluster", ["c1", "c2"])
async def test_a_killed_relay_resets_its_connections(federation, cluster):
    await expect_greeting(federation, "echo", "echo-0")
    held = await start_in_background(federation, "hold")

    federation.relays[cluster].kill()
    await federation.relays[cluster].start()

    assert await held == "reset"
    await expect_greeting(federation, "echo", "echo-0")
