"""Tests for the queries that `kubectl mcs` sends, and for how it decodes the replies."""

import random
import zlib

import msgspec
import pytest

from mcs.errors import BadManifest, BadSettings, McsError
from mcs.planning.ask.report import build_ask_report
from mcs.query.scoped.answers import QueryScope
from mcs.query.scoped.manifests import unpack_manifest
from mcs.query.scoped.messages import MAX_MANIFEST_BYTES, AskQuery, decode_answer
from mcs.runtime.control.queries import QueryResponse
from tests.planning.ask.manifests import job, manifest, submit
from tests.query.scoped.tenants import OTHER_NAMESPACE, RecordingClient, create_world


async def capture_request(*documents):
    client = RecordingClient(create_world(), QueryScope("c1", None))
    await client.ask(documents, namespace="default")
    (request,) = client.requests
    return request


def job_in(namespace):
    return {**job(), "metadata": {"name": "x", "namespace": namespace}}


async def test_ask_gives_the_same_report_through_the_query_server_as_from_the_log():
    world, documents = create_world(), [job(5, gpu=4), manifest("v1", "Service")]

    report = await RecordingClient(world).ask(documents, namespace="default")

    local = build_ask_report(submit(world.state, *documents, cluster="c1"))
    assert report.answer == "waits"
    assert msgspec.json.encode(report) == msgspec.json.encode(local)


@pytest.mark.parametrize("kind", ["Secret", "ConfigMap"])
async def test_the_content_of_secrets_and_config_maps_is_not_sent(kind):
    item = manifest("v1", kind, "login", data={"a": "hunter2"}, stringData={"b": "hunter2"})
    item["metadata"]["annotations"] = {
        "kubectl.kubernetes.io/last-applied-configuration": "hunter2"
    }

    request = await capture_request(job(), item, {"kind": "List", "items": [item]})

    sent = zlib.decompress(msgspec.msgpack.decode(request.body, type=AskQuery).manifest)
    assert (sent.count(b"login"), sent.count(b"hunter2")) == (2, 0)


async def test_only_the_config_map_keys_that_a_workflow_refers_to_are_sent():
    value_from = {"configMapKeyRef": {"name": "sizes", "key": "cpu"}}
    main = {
        "name": "main",
        "inputs": {"parameters": [{"name": "cpu", "valueFrom": value_from}]},
        "container": {"image": "a"},
    }
    spec = {"entrypoint": "main", "templates": [main]}
    workflow = manifest("argoproj.io/v1alpha1", "Workflow", spec=spec)
    sizes = manifest("v1", "ConfigMap", "sizes", data={"cpu": "2", "password": "hunter2"})

    request = await capture_request(workflow, sizes)

    _, sent = unpack_manifest(msgspec.msgpack.decode(request.body, type=AskQuery).manifest)
    assert sent["data"] == {"cpu": "2"}


@pytest.mark.parametrize(
    ("documents", "expected"),
    [
        ([job()], ("default", False)),
        ([job_in(OTHER_NAMESPACE)], (OTHER_NAMESPACE, False)),
        ([job(), job_in(OTHER_NAMESPACE)], ("", True)),
        ([manifest("example.com/v1", "Widget")], ("default", False)),
    ],
)
async def test_a_dry_run_requests_access_to_the_namespace_of_its_pods(documents, expected):
    request = await capture_request(*documents)

    assert (request.namespace, request.all_namespaces) == expected


@pytest.mark.parametrize(
    "create_text",
    [lambda: "x" * MAX_MANIFEST_BYTES, lambda: random.Random(1).randbytes(1 << 20).hex()],
    ids=["before-compression", "after-compression"],
)
async def test_a_manifest_above_the_size_limit_is_refused(create_text):
    with pytest.raises(BadManifest, match="the limit is 8 MiB, or 900 KiB"):
        await capture_request(job(), manifest("v1", "Service", spec={"x": create_text()}))


def test_the_server_stops_decompressing_a_manifest_at_the_size_limit():
    with pytest.raises(BadManifest, match="larger than 8 MiB"):
        unpack_manifest(zlib.compress(b" " * MAX_MANIFEST_BYTES + b"[]"))


def test_an_unknown_error_class_from_a_newer_server_is_raised_with_its_message():
    with pytest.raises(McsError, match="try later"):
        decode_answer(QueryResponse(error_kind="FutureError", error="try later"), dict)


def test_the_error_for_an_undecodable_answer_suggests_installing_the_servers_version():
    with pytest.raises(BadSettings, match="install the version"):
        decode_answer(QueryResponse(body=b"not compressed"), dict)
