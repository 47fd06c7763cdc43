"""Stand-ins forward the port on which Prometheus scrapes an annotated pod."""

import asyncio

import pytest

from mcs.kubernetes.kinds import PODS
from tests.support.members import KEYS
from tests.support.stand_in_source import run_source

SCRAPE, PORT = "prometheus.io/scrape", "prometheus.io/port"


async def annotate(source, annotations):
    patch = {"metadata": {"annotations": annotations}}
    await source.cluster.patch(PODS, "a", patch, namespace="default")
    await asyncio.sleep(1)


@pytest.mark.parametrize(
    ("annotations", "ports"),
    [
        ({SCRAPE: "true", PORT: "9102"}, [(9102,)]),
        ({"prometheus.io/scrape-slow": "true", PORT: "9102"}, [(9102,)]),
        ({SCRAPE: "false", PORT: "9102"}, []),
        ({SCRAPE: "true", PORT: "9102", KEYS.stand_in_annotation: "false"}, []),
        *(({SCRAPE: "true", PORT: port}, []) for port in ("", "0", "65536", "http", "9" * 5000)),
    ],
)
async def test_a_valid_prometheus_port_gives_a_pod_without_ports_a_stand_in(annotations, ports):
    async with run_source(service=False) as source:
        await source.add_pod()
        await annotate(source, annotations)

        assert [stand_in.route.ports for stand_in in await source.list_stand_ins()] == ports


async def test_the_prometheus_port_is_forwarded_but_does_not_affect_the_readiness_of_a_pod():
    async with run_source() as source:
        await source.add_pod()
        await annotate(source, {SCRAPE: "true", PORT: "9102"})

        [stand_in] = await source.list_stand_ins()
        assert (stand_in.route.ports, stand_in.route.tested_ports) == ((8888, 9102), (8888,))
