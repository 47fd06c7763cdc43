"""Third-party clients behave the same in a local pod and in a remote pod."""

import asyncio
import re
from pathlib import Path

import pytest

from tests.containers.service_parity import (
    LIMIT_S,
    PORT_LISTS,
    build_backend,
    build_pod,
    build_service,
    compare_services,
    execute,
    generate_services,
    probe,
    run_clusters,
    wait_until_ready,
)
from tools.cluster.controlplane import KubectlFailed
from tools.federation import keep_stopped
from tools.installation import postgresql, python_tools
from tools.polling import eventually

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.soak,
    pytest.mark.needs(*("containerd", "coredns", "postgresql", "clients", "curl", "dig", "nginx")),
]

SOURCE = (Path(__file__).parent / "third_party_clients.py").read_text()
DOMAIN = "default.svc.cluster.local"
NGINX = """
daemon off; user root root; pid /tmp/nginx.pid; error_log /tmp/nginx.log; events {{}}
http {{
  access_log off; client_body_temp_path /tmp; proxy_temp_path /tmp; fastcgi_temp_path /tmp;
  uwsgi_temp_path /tmp; scgi_temp_path /tmp;
  server {{ listen 8080; {server} }}
}}
"""


def list_folders():
    clients = python_tools.locate_python("clients").parents[1]
    return (
        str(postgresql.locate()),
        *postgresql.SHARED_FOLDERS,
        "/usr/bin",
        "/usr/sbin",
        str(clients),
    )


def run_client(*arguments):
    return str(python_tools.locate_python("clients")), "-c", SOURCE, *arguments


def start_nginx(server):
    write = f"cat >/tmp/nginx.conf <<END\n{NGINX.format(server=server)}\nEND\n"
    return f"{write}/usr/sbin/nginx -e stderr -c /tmp/nginx.conf"


@pytest.fixture(scope="module")
def federation():
    with run_clusters(*list_folders()) as started:
        yield started


async def start_server(plane, name, command, port, app="", **options):
    ready = {"tcpSocket": {"port": port}, "periodSeconds": 2}
    pod = build_pod(
        *(name, "default", list(command), {"app": app or name}),
        folders=list_folders(),
        readinessProbe=ready,
        ports=[{"containerPort": port}],
        **options,
    )
    await plane.apply([pod])
    await wait_until_ready(plane, name)


async def expect_from_both(federation, command, expected):
    for client in "local", "remote":
        await eventually(
            lambda client=client: execute(federation, client, *command),
            accept=lambda output: output.strip() == expected,
            what=f"the output {expected!r} in the {client} pod",
            ignoring=(KubectlFailed,),
            interval_s=2,
        )


@pytest.mark.parametrize("seed", [2, 3])
async def test_generated_services_look_the_same(federation, seed):
    await compare_services(federation, generate_services(seed, count=30))


async def test_libpq_fails_over_from_a_service_without_pods(federation):
    source = federation.planes["c1"]
    user = {"runAsUser": 65534}
    await start_server(
        source, "pg", ["sh", "-c", postgresql.START_SCRIPT], 5432, securityContext=user
    )
    await source.apply(
        [build_service(each, {"app": each}, [{"port": 5432}]) for each in ("pg-down", "pg")]
    )
    query = "psql -At 'host=pg-down,pg user=app dbname=postgres' -c 'show cluster_name'"

    # Before both names resolve, the failover would succeed for the wrong reason.
    await expect_from_both(federation, ["sh", "-c", "nslookup pg-down | grep -c ^Name"], "1")
    await expect_from_both(federation, ["sh", "-c", query], "source")

    assert await execute(federation, "remote", "sh", "-c", f"{query};" * 15) == "source\n" * 15


async def test_curl_dig_and_the_resolver_of_nginx_never_reach_the_targets_service(federation):
    for cluster, plane in federation.planes.items():
        command = ["sh", "-c", start_nginx(f"return 200 {cluster};")]
        await start_server(plane, "twin", command, 8080)
        await plane.apply(
            [build_service("twin", {"app": "twin"}, [{"name": "http", "port": 8080}])]
        )
    proxy = start_nginx(
        "resolver $(awk '/^nameserver/ {print $2}' /etc/resolv.conf) valid=1s;"
        rf"location / {{ set \$host_name twin.{DOMAIN}; proxy_pass http://\$host_name:8080; }}"
    )
    for client in "local", "remote":
        await execute(federation, client, "sh", "-c", f"{proxy} >/dev/null 2>&1 &")

    for host in "twin", f"twin.{DOMAIN}.", "127.0.0.1":
        await expect_from_both(federation, ["/usr/bin/curl", "-s", f"http://{host}:8080"], "c1")
    for option in "+tcp", "+notcp":
        dig = "/usr/bin/dig", "+short", "+search", option, "SRV", "_http._tcp.twin"
        await expect_from_both(federation, dig, f"0 100 8080 twin.{DOMAIN}.")


async def test_grpc_balances_over_the_pods_of_both_clusters(federation):
    source, command = federation.planes["c1"], run_client("serve_grpc", "9000")
    await source.apply([build_service("rpc", {"app": "rpc"}, [{"port": 9000}], clusterIP="None")])
    await asyncio.gather(
        *(
            start_server(source, f"rpc-{n}", command, 9000, "rpc", is_remote=n == 2)
            for n in range(3)
        )
    )

    await expect_from_both(federation, run_client("call_grpc", "rpc:9000"), "rpc-0 rpc-1 rpc-2")


async def test_pymongo_finds_its_hosts_in_srv_records(federation):
    source = federation.planes["c1"]
    pods = [build_backend(name, {"app": "mongo"}) for name in ("mongo-0", "mongo-1")]
    for pod in pods:
        pod["spec"]["subdomain"] = "mongo"
    ports = [{"name": "mongodb", "port": 7000}]
    await source.apply([*pods, build_service("mongo", {"app": "mongo"}, ports, clusterIP="None")])

    hosts = [(f"mongo-{number}.mongo.{DOMAIN}", 7000) for number in (0, 1)]
    await expect_from_both(federation, run_client("resolve_mongodb", f"mongo.{DOMAIN}"), str(hosts))


async def test_two_remote_pods_talk_and_names_resolve_while_nats_is_down(federation):
    source = federation.planes["c1"]
    echo = ["sh", "-c", "exec nc -ll -p 7500 -e cat"]
    await start_server(source, "echo", echo, 7500, is_remote=True)
    await source.apply([build_service("echo", {"app": "echo"}, [{"port": 7500}])])
    await expect_from_both(federation, ["sh", "-c", "echo a | nc -w 5 echo 7500"], "a")
    hold = "touch /tmp/in; tail -f /tmp/in | nc echo 7500 >/tmp/out 2>&1"
    await execute(federation, "remote", "sh", "-c", f"({hold}) >/dev/null 2>&1 &")

    async def send(word):
        await execute(federation, "remote", "sh", "-c", f"echo {word} >>/tmp/in")
        await eventually(
            lambda: execute(federation, "remote", "cat", "/tmp/out"),
            accept=lambda output: word in output,
            interval_s=1,
        )

    await send("before")
    async with keep_stopped(federation.nats):
        await send("during")
        answer = await execute(federation, "remote", "/usr/bin/dig", "+short", "+search", "echo")
        assert re.fullmatch(r"[\d.]+\n", answer)
    await expect_from_both(federation, ["sh", "-c", "echo b | nc -w 5 echo 7500"], "b")


async def test_a_remote_pod_reaches_a_thousand_services(federation):
    source, names = federation.planes["c1"], [f"many-{number}" for number in range(1000)]
    selector = {"site": "near", "role": "primary"}
    await source.apply([build_service(name, selector, PORT_LISTS[0]) for name in names])
    pending = {*names}

    async def list_unreached():
        batch = sorted(pending)[:250]
        responses = await probe(federation, "remote", "greet_all", [(name, 7000) for name in batch])
        pending.difference_update(
            name for name, each in zip(batch, responses, strict=True) if each == "near-0:7000"
        )
        return len(pending)

    await eventually(
        list_unreached, accept=lambda left: not left, timeout_s=3 * LIMIT_S, interval_s=3
    )

    command = ["python3", "-c", "import socket; socket.create_connection(('many-999', 7000))"]
    pod = build_pod("late", "default", command, {}, is_remote=True)
    pod["spec"]["restartPolicy"] = "Never"
    await source.apply([pod])
    await source.api.wait_pod("late", "Succeeded", timeout_s=LIMIT_S)
