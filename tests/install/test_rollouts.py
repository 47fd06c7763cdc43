"""What a pod of mcs lacks is said with the remedy."""

import msgspec
import pytest

import mcs
from mcs.errors import NotReady
from mcs.install.rollouts import explain
from mcs.install.sites import Site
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


async def test_an_unpublished_image_of_mcs_is_to_be_built():
    with pytest.raises(NotReady) as raised:
        await explain(Site("one", "kind-c1", None), lacking(mcs.IMAGE))

    assert f"one cannot get the image {mcs.IMAGE}: not found" in str(raised.value)
    assert f"docker build --tag mcs:{mcs.__version__} ." in str(raised.value)


async def test_any_other_image_is_to_be_loaded_or_named():
    with pytest.raises(NotReady, match="Load it into the cluster's nodes"):
        await explain(Site("one", "kind-c1", None), lacking("nats:2"))
