"""`kubectl describe` shows why a pod that requests a cluster was not elected."""

import pytest

from mcs.names import NAMESPACE_LABEL
from tests.control_planes.pods import ELECT, plain, pod

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]


async def described(federation, name, namespace):
    """Wait until the pod's description has an Event of mcs, and return it."""
    source = federation.planes["c1"]

    async def explained():
        text = await source.kubectl("describe", "pod", name, "-n", namespace)
        return "NotElected" in text and " ".join(text.split())

    return await federation.wait("the pod says why it is not elected", explained)


async def test_a_pod_with_the_mcs_scheduler_name_but_no_elect_annotation_gets_a_warning(
    federation, namespace
):
    await federation.planes["c1"].apply([plain("a", namespace, schedulerName="mcs")])

    text = await described(federation, "a", namespace)
    assert "it lacks the annotation" in text
    assert "PodScheduled False" in text


async def test_an_annotated_pod_gets_a_warning_if_its_namespace_lacks_the_mcs_label(
    federation, namespace
):
    source = federation.planes["c1"]
    await source.kubectl("label", "namespace", namespace, f"{NAMESPACE_LABEL}-")
    await source.apply([pod("a", namespace=namespace)])

    assert "label the namespace" in await described(federation, "a", namespace)


async def test_a_pod_gets_a_warning_if_the_elect_annotation_is_added_after_its_creation(
    federation, namespace
):
    source = federation.planes["c1"]
    await source.apply([plain("a", namespace)])
    await source.api.wait_pod("a", "Running", namespace=namespace)
    await source.kubectl("annotate", "pod", "a", "-n", namespace, f"{ELECT}=")

    assert "pods are elected when they are created" in await described(federation, "a", namespace)
