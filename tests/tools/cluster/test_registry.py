"""Tests of the registry, which serves any image except those that are meant to fail."""

import hashlib
import threading

import pytest
import urllib3

from tools.cluster.registry import Registry

pytestmark = pytest.mark.needs("busybox")

OWN = b"#!/bin/sh\n"


@pytest.fixture(scope="module")
def get(tmp_path_factory):
    program = tmp_path_factory.mktemp("programs") / "own"
    program.write_bytes(OWN)
    registry = Registry("127.0.0.1", 0, {"own": program})
    threading.Thread(target=registry.serve_forever).start()
    with urllib3.PoolManager() as pool:
        url = f"http://127.0.0.1:{registry.server_port}/v2"
        yield lambda path, **headers: pool.request("GET", f"{url}/{path}", headers=headers)
    registry.shutdown()
    registry.server_close()


def test_the_registry_serves_an_image_for_any_name_and_tag(get):
    first = get("library/nginx/manifests/1.29?ns=docker.io")
    other = get("some/thing/manifests/latest?ns=quay.io")
    assert first.json()["layers"] == other.json()["layers"]
    assert first.json()["config"] != other.json()["config"]
    for blob in (first.json()["config"], *first.json()["layers"]):
        data = get(f"library/nginx/blobs/{blob['digest']}").data
        assert f"sha256:{hashlib.sha256(data).hexdigest()}" == blob["digest"]


def test_an_image_named_after_a_program_contains_that_program(get):
    layers = get("team/own/manifests/v1").json()["layers"]
    assert OWN in get(f"team/own/blobs/{layers[-1]['digest']}").data


@pytest.mark.parametrize(
    ("path", "status"),
    [("app/manifests/v1?ns=missing.example", 404), ("app/manifests/v1?ns=private.example", 401)],
)
def test_pulling_a_missing_or_private_image_fails(get, path, status):
    assert get(path).status == status
