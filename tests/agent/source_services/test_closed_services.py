"""Warnings about pods that depend on a Service which is not open to their target."""

import asyncio
import contextlib
import json

import pytest

from mcs.agent.source_services.closed_services import BATCH_S, ClosedServiceWarner
from mcs.agent.webhook.workloads import WorkloadAdmissionHandler
from mcs.kubernetes.kinds import EVENTS
from tests.support.copying_clusters import CONFIG, Source, env
from tests.support.members import KEYS, Log
from tests.support.service_objects import OPEN_TO_C2, create_service, open_namespace


def with_script(script):
    return {"containers": [{"name": "main", "image": "busybox", "args": ["sh", "-c", script]}]}


@contextlib.asynccontextmanager
async def run_source():
    source, ready = Source(Log()), asyncio.Event()
    ready.set()
    warner = ClosedServiceWarner(source.context(), source.ledger.ledger, ready)
    source.ledger.subscribe(warner.on_ledger_changed)
    async with source.running(source.ledger, warner):
        await asyncio.sleep(1)
        yield source


async def list_warnings(source):
    await asyncio.sleep(BATCH_S + 1)
    return [event.message for event in (await source.cluster.list(EVENTS)).items]


async def test_a_remote_pod_gets_an_event_with_the_command_that_opens_its_service():
    async with run_source() as source:
        await source.put(CONFIG, data={"PGHOST": "db"})
        await source.place(env(CONFIG, "app"))
        await asyncio.sleep(1)
        await create_service(source.cluster)

        [warning] = await list_warnings(source)

        assert "install the relay" in warning
        assert warning.endswith(
            "kubectl label service db --namespace default to.multicluster-scheduler/c2=enabled"
        )


async def test_only_closed_services_that_the_target_has_no_copy_of_cause_an_event():
    async with run_source() as source:
        await open_namespace(source.cluster, "shared")
        await open_namespace(source.cluster, "private", target="c3")
        await create_service(source.cluster, namespace="shared")
        await create_service(source.cluster, namespace="private")
        await create_service(source.cluster, "by-hand", "shared", selector=None)
        await create_service(source.cluster, "labeled", metadata={"labels": OPEN_TO_C2})
        for name in ("head", "sleep", "local"):
            await create_service(source.cluster, name)
        hosts = ["db.shared", "db.private", "by-hand.shared", "labeled", "head", "example.com"]
        await source.place(with_script("".join(f"sleep 5; wget http://{h}/; " for h in hosts)))
        await source.place(with_script("true"), name="head", labels={"app": "head"})
        await source.place(with_script("wget http://local"), name="stays", target="c1")

        commands = sorted(text.split("label service ")[1] for text in await list_warnings(source))

        assert [text.split()[:3:2] for text in commands] == [
            ["by-hand", "shared"],
            ["db", "private"],
        ]


@pytest.mark.parametrize(
    ("target", "labels", "expected"),
    [("", {}, "/ALL=enabled"), ("c2", {}, "/c2=enabled"), ("c1", {}, ""), ("", {"app": "db"}, "")],
)
async def test_a_workload_gets_the_warning_at_admission(target, labels, expected):
    cluster = Source(Log()).cluster
    await create_service(cluster)
    annotations = {KEYS.elect_annotation: "", KEYS.clustername_annotation: target}
    metadata = {"annotations": annotations, "labels": labels}
    template = {"metadata": metadata, "spec": with_script("psql -h db")}
    request = {"uid": "u", "namespace": "default", "object": {"spec": {"template": template}}}

    handler = WorkloadAdmissionHandler("c1", cluster, (), KEYS)
    _, body = await handler.review(json.dumps({"request": request}).encode())

    warnings = json.loads(body)["response"].get("warnings", ())
    endings = [text.rpartition("scheduler")[2] for text in warnings if "not open" in text]
    assert endings == ([expected] if expected else [])
