"""The registry of test clusters gives every image, but for those that must fail."""

import hashlib
import threading

import pytest
import urllib3

from tools.cluster.registry import Registry

pytestmark = pytest.mark.needs("busybox")

OWN = b"#!/bin/sh\n"


@pytest.fixture(scope="module")
def ask(tmp_path_factory):
    program = tmp_path_factory.mktemp("programs") / "own"
    program.write_bytes(OWN)
    registry = Registry("127.0.0.1", 0, {"own": program})
    threading.Thread(target=registry.serve_forever).start()
    with urllib3.PoolManager() as pool:
        url = f"http://127.0.0.1:{registry.server_port}/v2"
        yield lambda path, **headers: pool.request("GET", f"{url}/{path}", headers=headers)
    registry.shutdown()
    registry.server_close()


def test_every_name_and_tag_is_an_image(ask):
    first = ask("library/nginx/manifests/1.29?ns=docker.io")
    other = ask("some/thing/manifests/latest?ns=quay.io")
    assert first.json()["layers"] == other.json()["layers"]
    assert first.json()["config"] != other.json()["config"]
    for blob in (first.json()["config"], *first.json()["layers"]):
        data = ask(f"library/nginx/blobs/{blob['digest']}").data
        assert f"sha256:{hashlib.sha256(data).hexdigest()}" == blob["digest"]


def test_an_image_named_after_a_program_has_it(ask):
    layers = ask("team/own/manifests/v1").json()["layers"]
    assert OWN in ask(f"team/own/blobs/{layers[-1]['digest']}").data


@pytest.mark.parametrize(
    ("path", "status"),
    [("app/manifests/v1?ns=missing.example", 404), ("app/manifests/v1?ns=private.example", 401)],
)
def test_some_images_fail_on_purpose(ask, path, status):
    assert ask(path).status == status
