"""Tests that image pull errors are reported with a remedy."""

import msgspec
import pytest

import mcs
from mcs.errors import NotReady
from mcs.install.rollouts import diagnose_pod
from mcs.install.sites import InstallationSite
from mcs.kubernetes.kinds import Pod


def lacking(image):
    """A pod whose node cannot pull this image."""
    waiting = {"reason": "ImagePullBackOff", "message": "not found"}
    status = {
        "phase": "Pending",
        "containerStatuses": [{"name": "a", "state": {"waiting": waiting}}],
    }
    pod = {"metadata": {"name": "a"}, "spec": {"containers": [{"name": "a", "image": image}]}}
    return msgspec.json.decode(msgspec.json.encode(pod | {"status": status}), type=Pod)


async def test_a_pull_error_for_the_default_image_suggests_building_it():
    with pytest.raises(NotReady) as raised:
        await diagnose_pod(InstallationSite("one", "kind-c1", None), lacking(mcs.IMAGE))

    assert f"one cannot get the image {mcs.IMAGE}: not found" in str(raised.value)
    assert f"docker build --tag mcs:{mcs.__version__} ." in str(raised.value)


async def test_a_pull_error_for_a_custom_image_suggests_loading_or_replacing_it():
    with pytest.raises(NotReady, match="Load it into the cluster's nodes"):
        await diagnose_pod(InstallationSite("one", "kind-c1", None), lacking("nats:2"))
