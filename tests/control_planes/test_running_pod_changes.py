"""Changes to a running proxy reach its remote delegate."""

import json
import re

import pytest

from tests.control_planes.pairs import Pair
from tests.control_planes.pods import CLUSTERNAME, ELECT
from tools.cluster.controlplane import KubectlFailed

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

GATE = "example.com/ready"
STATUS = "--subresource=status"


class Changed(Pair):
    """A proxy and its delegate, which are changed while they run."""

    async def kubectl(self, *words):
        await self.source.kubectl(*words, "-n", self.namespace)

    async def reaches(self, holds):
        """Wait until the delegate satisfies the condition."""
        return await self.target.api.wait(self.delegate, holds)


async def test_annotation_changes_on_a_running_proxy_are_copied_to_its_delegate(
    federation, namespace
):
    pair = await Changed(federation, namespace).start()

    await pair.kubectl("annotate", "pod", "p", "ci.example/ready=yes")

    await pair.reaches(lambda pod: pod["metadata"]["annotations"].get("ci.example/ready") == "yes")
    await pair.kubectl("annotate", "pod", "p", "ci.example/ready-")
    await pair.reaches(lambda pod: "ci.example/ready" not in pod["metadata"]["annotations"])


async def test_an_annotation_that_a_node_writes_on_a_delegate_stays_in_the_target(
    federation, namespace
):
    pair = await Changed(federation, namespace).start()

    for path, key in (f"{pair.delegate}/status", "by-plugin"), (pair.delegate, "by-controller"):
        await pair.target.api.merge(path, {"metadata": {"annotations": {key: "x"}}})

    proxy = await pair.source.api.wait(
        pair.proxy, lambda pod: "by-controller" in pod["metadata"]["annotations"]
    )
    assert "by-plugin" not in proxy["metadata"]["annotations"]


CHANGEABLE = {
    "spec.containers[*].image": {"containers": [{"name": "main", "image": "busybox:1.36"}]},
    "spec.initContainers[*].image": {"initContainers": [{"name": "init", "image": "busybox:1.36"}]},
    "spec.activeDeadlineSeconds": {"activeDeadlineSeconds": 7200},
    "spec.tolerations": {"tolerations": [{"key": "gpu", "operator": "Exists"}]},
    # This field can be changed only from a negative value, which no pod has.
    "spec.terminationGracePeriodSeconds": {},
}
"""What an API server lets users change in the spec of a running pod, by its own words."""


async def test_every_change_that_kubernetes_allows_reaches_the_delegate(federation, namespace):
    init = [{"name": "init", "image": "busybox"}]
    pair = await Changed(federation, namespace).start(initContainers=init)
    with pytest.raises(KubectlFailed) as refused:
        await pair.kubectl("patch", "pod", "p", "-p", '{"spec": {"hostname": "other"}}')
    assert set(re.findall(r"`(spec\.[^`]+)`", str(refused.value))) == set(CHANGEABLE)

    proxy = await pair.source.api.get(pair.proxy)
    for change in filter(None, CHANGEABLE.values()):
        [(field, wanted)] = change.items()
        patch = change
        if field == "tolerations":
            patch = {field: [*proxy["spec"][field], *wanted]}
        await pair.kubectl("patch", "pod", "p", "-p", json.dumps({"spec": patch}))

        def changed(pod, field=field, wanted=wanted):
            found = pod["spec"].get(field)
            if not isinstance(wanted, list):
                return found == wanted
            return any(wanted[0].items() <= each.items() for each in found)

        await pair.reaches(changed)


async def test_a_readiness_gate_condition_that_is_set_on_a_proxy_is_copied_to_its_delegate(
    federation, namespace
):
    pair = Changed(federation, namespace)
    await pair.start(readinessGates=[{"conditionType": GATE}])

    def condition(pod, type):
        found = [each["status"] for each in pod["status"]["conditions"] if each["type"] == type]
        return found[0] if found else None

    for status in "True", "False":
        patch = {"status": {"conditions": [{"type": GATE, "status": status}]}}
        await pair.kubectl("patch", "pod", "p", STATUS, "-p", json.dumps(patch))
        await pair.reaches(lambda pod, wanted=status: condition(pod, GATE) == wanted)
    assert condition(await pair.source.api.get(pair.proxy), GATE) == "False"


async def test_the_elect_and_clustername_annotations_of_a_bound_pod_cannot_be_changed(
    federation, namespace
):
    pair = await Changed(federation, namespace).start()

    for annotation in f"{CLUSTERNAME}=c1", f"{CLUSTERNAME}-", f"{ELECT}-":
        with pytest.raises(KubectlFailed, match="stays in its cluster"):
            await pair.kubectl("annotate", "--overwrite", "pod", "p", annotation)
    await pair.kubectl("annotate", "pod", "p", "note=1")
