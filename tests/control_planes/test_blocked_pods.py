"""Requests that an admission policy keeps refusing are shown on the pod and by the commands."""

import contextlib
import json

import pytest

from mcs.admission.policies import (
    build_admission_policy,
    build_policy_binding,
    build_refusing_validation,
    build_resource_rule,
)
from tests.control_planes.pods import DOMAIN, condition, path, pod
from tests.control_planes.replayed_log import replayed_log
from tools.cluster.api import ApiError
from tools.polling import eventually

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

BLOCKED = f"{DOMAIN}/Blocked"
REFUSAL = "the cluster is frozen"


@contextlib.asynccontextmanager
async def refusing_deletions(plane, namespace, name):
    """Refuse all pod deletions in a namespace, from when the policy applies to the pod `name`."""
    policy = build_admission_policy(
        "freeze",
        rules=[build_resource_rule(["DELETE"], ["pods"])],
        conditions={},
        validations=[build_refusing_validation(REFUSAL)],
        namespaces={"matchLabels": {"kubernetes.io/metadata.name": namespace}},
    )

    async def is_refused():
        try:
            await plane.api.delete(path(namespace, name), {"dryRun": ["All"]})
        except ApiError as error:
            return REFUSAL in str(error)
        return False

    await plane.apply([policy, build_policy_binding("freeze")])
    try:
        await eventually(is_refused)
        yield
    finally:
        kinds = "validatingadmissionpolicybinding,validatingadmissionpolicy"
        await plane.kubectl("delete", kinds, "freeze")


async def test_a_deletion_that_the_target_refuses_is_shown_until_it_succeeds(federation, namespace):
    source, target = federation.planes["c1"], federation.planes["c2"]
    await source.apply([pod("p", namespace=namespace, cluster="c2")])
    await source.api.wait_pod("p", "Running", namespace=namespace)

    async with refusing_deletions(target, namespace, f"c1-{namespace}-p"):
        await source.api.delete(path(namespace, "p"))

        proxy = await source.api.wait(path(namespace, "p"), lambda pod: condition(pod, BLOCKED))
        described = await source.kubectl("describe", "pod", "p", "--namespace", namespace)
        why = await federation.mcs("why", f"{namespace}/p")
        status = await federation.mcs("status")

    assert REFUSAL in condition(proxy, BLOCKED)["message"]
    assert REFUSAL in described
    assert REFUSAL in " ".join(why.partition("It is being deleted")[2].partition("\n")[0].split())
    assert REFUSAL in " ".join(status.partition(f"deletion of c1/{namespace}/p")[2].split())
    await source.api.wait_gone(path(namespace, "p"))


async def test_a_pinned_pod_whose_namespace_lost_its_label_says_so_and_starts_with_the_label(
    federation, namespace
):
    source = federation.planes["c1"]
    gate = [{"name": "example.com/later"}]
    await source.apply([pod("p", namespace=namespace, cluster="c2", schedulingGates=gate)])
    target = federation.planes["c2"]
    for plane in (source, target):
        await plane.kubectl("label", "namespace", namespace, "multicluster-scheduler-")
    await source.api.merge(path(namespace, "p"), {"spec": {"schedulingGates": None}})

    await source.api.wait(
        path(namespace, "p"),
        lambda pod: "label it multicluster" in condition(pod, "PodScheduled").get("message", ""),
    )

    for plane in (source, target):
        await plane.kubectl("label", "namespace", namespace, "multicluster-scheduler=enabled")
    await source.api.wait_pod("p", "Running", namespace=namespace)


async def test_a_pod_pinned_to_its_source_starts_although_its_namespace_lost_its_label(
    federation, namespace
):
    source = federation.planes["c1"]
    gate = {"name": "example.com/later"}
    await source.apply([pod("p", namespace=namespace, cluster="c1", schedulingGates=[gate])])
    await source.kubectl("label", "namespace", namespace, "multicluster-scheduler-")
    async with replayed_log(federation) as log:
        await log.read_to(
            "the lost label",
            lambda state: state.objects.get("c1", "Namespace", namespace, namespace) is None,
        )

    opened = {"spec": {"schedulingGates": [{"$patch": "delete", **gate}]}}
    await source.kubectl("patch", "pod", "p", "-n", namespace, "--patch", json.dumps(opened))

    await source.api.wait_pod("p", "Running", namespace=namespace)
