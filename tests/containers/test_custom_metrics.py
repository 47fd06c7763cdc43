"""The source's Prometheus scrapes remote pods, and KEDA scales them."""

import asyncio
import json

import pytest

from mcs.names import TARGET_LABELS
from tests.containers import monitoring
from tests.containers.monitoring import build_exporter
from tests.containers.python import with_python
from tests.containers.served_pods import (
    SOURCE,
    TARGET,
    build_deployment,
    build_pod,
    build_server,
    build_service,
    run_clusters,
    wait_for,
    wait_until_ready,
)
from tools.cluster.controlplane import NodeOptions
from tools.installation import parts
from tools.third_party.in_cluster import install_keda

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.soak,
    pytest.mark.needs("containerd", "coredns", "prometheus-kubernetes", "keda", "redis-server"),
]


@pytest.fixture(scope="module")
def federation():
    async def install(started):
        source = started.planes[SOURCE]
        await source.kubectl("label", "namespace/default", f"{TARGET_LABELS}{TARGET}=services")
        await asyncio.gather(monitoring.start_prometheus(started), install_keda(source))

    programs = parts.locate("keda") | parts.locate("prometheus-kubernetes")
    with run_clusters(node=NodeOptions(programs=programs)) as started:
        asyncio.run(install(started))
        yield started


def build_scaled_object(name, min_replicas, trigger, **metadata):
    behavior = {"scaleDown": {"stabilizationWindowSeconds": 0}}
    spec = {
        "scaleTargetRef": {"name": name},
        "minReplicaCount": min_replicas,
        "maxReplicaCount": 3,
        "pollingInterval": 2,
        "cooldownPeriod": 5,
        "advanced": {"horizontalPodAutoscalerConfig": {"behavior": behavior}},
        "triggers": [{"type": trigger, "metadata": metadata}],
    }
    kind = {"apiVersion": "keda.sh/v1alpha1", "kind": "ScaledObject"}
    return kind | {"metadata": {"name": name}, "spec": spec}


def with_redis(template, script):
    template["spec"]["containers"][0]["args"] = ["sh", "-c", script]
    return template | {"spec": with_python(template["spec"], "/usr/bin")}


async def test_prometheus_scrapes_remote_pods_with_each_kind_of_discovery(federation):
    pods = {name: build_pod(name, build_exporter(name)) for name in ("noted", "named", "served")}
    scraping = {"prometheus.io/scrape": "true", "prometheus.io/port": "80"}
    pods["noted"]["metadata"]["annotations"] |= scraping
    pods["named"]["spec"]["containers"][0]["ports"] = [{"name": "metrics", "containerPort": 80}]
    await federation.planes[SOURCE].apply([*pods.values(), build_service("served")])

    series = await wait_for(
        federation,
        "a series from each job",
        lambda: monitoring.list_series(federation, 'backlog{host!~"web.*"}'),
        accept=lambda found: len(found) == 4,
        ignoring=(json.JSONDecodeError,),
        interval_s=2,
    )

    assert {(each["job"], each["pod"], each["host"]) for each in series} == {
        ("annotation", "noted", "noted"),
        ("pod", "named", "named"),
        ("endpoints", "served", "served"),
        ("endpointslice", "served", "served"),
    }


async def test_an_autoscaler_follows_a_metric_that_the_remote_pods_export(federation):
    source, query = federation.planes[SOURCE], 'sum(backlog{job="endpoints",pod=~"web.*"})'
    trigger = {"serverAddress": f"http://{monitoring.HOST}", "query": query, "threshold": "10"}
    scaler = build_scaled_object("web", 1, "prometheus", **trigger)
    await source.apply(
        [build_deployment("web", build_exporter("web")), build_service("web"), scaler]
    )
    [first] = await wait_until_ready(federation, "web")
    delegate = f"{SOURCE}-default-{first['metadata']['name']}"

    for backlog, replicas in (30, 3), (0, 1):
        edit = "sed", "-i", f"s/ .*/ {backlog}/", "/tmp/web/metrics"
        await federation.planes[TARGET].kubectl("exec", delegate, "--", *edit)

        pods = await wait_until_ready(federation, "web", replicas)
        assert {pod["spec"]["nodeName"] for pod in pods} == {f"mcs-{TARGET}"}


async def test_keda_starts_remote_consumers_for_a_queue_and_stops_them_afterwards(federation):
    source = federation.planes[SOURCE]
    broker = with_redis(build_server("redis", {}), "/usr/bin/redis-server --protected-mode no")
    consume = "while sleep 1; do /usr/bin/redis-cli -h redis blmove jobs done left right 0; done"
    consumers = build_deployment("consumer", with_redis(build_server("consumer"), consume), 0)
    await source.apply([build_service("redis", 6379), build_pod("redis", broker), consumers])
    await wait_until_ready(federation, "redis")
    trigger = {"address": "redis.default:6379", "listName": "jobs", "listLength": "5"}
    await source.apply(build_scaled_object("consumer", 0, "redis", **trigger))
    await source.kubectl("wait", "scaledobject/consumer", "--for=condition=Ready", "--timeout=2m")
    redis, jobs = ("exec", "redis", "--", "/usr/bin/redis-cli"), [*map(str, range(90))]

    await source.kubectl(*redis, "rpush", "jobs", *jobs)

    pods = await wait_until_ready(federation, "consumer", 3)
    assert {pod["spec"]["nodeName"] for pod in pods} == {f"mcs-{TARGET}"}
    await wait_until_ready(federation, "consumer", 0)
    assert (await source.kubectl(*redis, "lrange", "done", "0", "-1")).split() == jobs
