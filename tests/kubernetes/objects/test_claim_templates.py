"""The devices that a pod requests through claim templates, and which templates can be copied."""

import msgspec
import pytest

from mcs.events.constraints import Dependency
from mcs.events.observations import ProxyObserved
from mcs.kubernetes.objects.claim_templates import ClaimTemplate, add_device_claim_requests

GPU = "deviceclass.resource.kubernetes.io/gpu"
TEMPLATE = Dependency(kind="ResourceClaimTemplate", name="t")
ONE = {"name": "r", "exactly": {"deviceClassName": "gpu"}}


def exactly(**fields):
    return {"name": "r", "exactly": {"deviceClassName": "gpu", **fields}}


def template(*requests, **metadata):
    spec = {"spec": {"devices": {"requests": requests}}}
    return msgspec.convert({"metadata": {"name": "t", **metadata}, "spec": spec}, ClaimTemplate)


def seen(found, *dependencies):
    proxy = ProxyObserved(
        uid="u",
        namespace="ml",
        name="p",
        created="",
        requests={"cpu": 100},
        dependencies=dependencies,
    )
    return add_device_claim_requests(proxy, {"t": found})


@pytest.mark.parametrize(
    ("requests", "count"),
    [
        ([ONE], 1),
        ([exactly(allocationMode="ExactCount", count=4)], 4),
        ([ONE, exactly(count=2)], 3),
    ],
)
def test_device_claims_become_requests_for_the_extended_resource_of_their_device_class(
    requests, count
):
    account = Dependency(kind="ServiceAccount", name="build")

    proxy = seen(template(*requests), TEMPLATE, account)

    assert proxy.requests == {"cpu": 100, GPU: count}
    assert proxy.dependencies == (account,)


def test_each_reference_to_a_resource_claim_template_adds_its_devices_to_the_requests():
    assert seen(template(ONE), TEMPLATE, TEMPLATE).requests[GPU] == 2


@pytest.mark.parametrize(
    ("found", "why"),
    [
        (template({"name": "r", "firstAvailable": []}), "firstAvailable"),
        (template(exactly(allocationMode="All")), "allocationMode All"),
        (template(exactly(adminAccess=True)), "adminAccess"),
        (template(exactly(tolerations=[{"operator": "Exists"}])), "tolerations"),
        (template(ONE, finalizers=["nvidia.com/domain"]), "finalizer nvidia.com/domain"),
        (template(), "no requests"),
    ],
)
def test_an_unsupported_resource_claim_template_is_listed_as_a_dependency_with_the_reason(
    found, why
):
    proxy = seen(found, TEMPLATE)

    assert proxy.requests == {"cpu": 100}
    assert [str(each) for each in proxy.dependencies] == [f"ResourceClaimTemplate with {why} t"]
