"""The webhook and the admission policies, called by a real API server."""

import base64
import json
import re

import pytest

from mcs.adapters.http.webhook_certificates import CertificateAuthority
from mcs.adapters.http.webhook_server import WebhookServer
from mcs.adapters.process.clock import SystemClock
from mcs.admission.registration import PODS_PATH, WEBHOOK
from mcs.kubernetes.kinds import WEBHOOKS
from mcs.kubernetes.pods.tolerations import PROXY_TOLERATIONS
from tests.control_planes.served_webhook import (
    ELECTED,
    KEYS,
    dry,
    forged,
    is_proxy,
    pod,
    pods,
    wait_admitted,
)
from tools.cluster.api import ApiError
from tools.cluster.controlplane import KubectlFailed

pytestmark = pytest.mark.kubernetes


async def test_an_elected_pod_becomes_a_proxy(plane, webhook):
    made = await plane.api.create(pods("elected"), pod("a", annotations=ELECTED))

    assert is_proxy(made)
    assert made["metadata"]["finalizers"] == [KEYS.proxy_finalizer]
    unreachable = [
        item for item in made["spec"]["tolerations"] if item["key"].endswith("/unreachable")
    ]
    assert unreachable == [
        {"key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute"}
    ]
    assert KEYS.removed_fields_annotation not in made["metadata"]["annotations"]


async def test_the_webhook_is_not_called_for_a_namespace_without_the_label(plane, webhook):
    made = await plane.api.create(pods("default"), pod("not-opted-in", annotations=ELECTED))

    assert not is_proxy(made)
    assert "not-opted-in" not in webhook.asked


async def test_the_webhook_is_not_called_for_a_pod_without_the_annotation(plane, webhook):
    other = pod("not-elected", annotations={"other": "x"})
    bare = {"metadata": {"name": "bare"}, "spec": other["spec"]}

    assert not is_proxy(await dry(plane, other))
    assert not is_proxy(await dry(plane, bare))
    assert not {"not-elected", "bare"} & set(webhook.asked)


async def test_a_pod_with_a_node_name_is_not_elected_but_gets_a_warning(plane, webhook):
    body = {"apiVersion": "v1", "kind": "Pod", **pod("h", annotations=ELECTED, nodeName="node-0")}
    create = ("create", "-n", "elected", "-f", "-", "--dry-run=server")

    made = json.loads(await plane.kubectl(*create, "-o", "json", stdin=json.dumps(body)))

    assert not is_proxy(made)
    assert "finalizers" not in made["metadata"]
    with pytest.raises(KubectlFailed, match="bound to node node-0 by hand"):
        await plane.kubectl(*create, "--warnings-as-errors", stdin=json.dumps(body))


def workload(kind, *, own=None, pods=None):
    """Return a workload with the annotations `own` on itself and `pods` on its pod template."""
    labels = {"app": "typed"}
    template = {**pod("x"), "metadata": {"labels": labels, "annotations": pods or {}}}
    spec = {"template": template}
    if kind in {"Job", "CronJob"}:
        template["spec"]["restartPolicy"] = "Never"
    else:
        spec["selector"] = {"matchLabels": labels}
    if kind == "CronJob":
        spec = {"schedule": "0 0 1 1 *", "jobTemplate": {"spec": spec}}
    return {
        "apiVersion": "batch/v1" if kind in {"Job", "CronJob"} else "apps/v1",
        "kind": kind,
        "metadata": {"name": f"typed-{kind.lower()}", "annotations": own or {}},
        "spec": spec,
    }


def typed(*, annotations=None, labels=None):
    made = {"apiVersion": "v1", "kind": "Pod", **pod("typed", annotations=annotations or {})}
    made["metadata"]["labels"] = labels or {}
    return made


@pytest.mark.parametrize(
    ("written", "hint"),
    [
        *(
            (workload(kind, own=ELECTED), f"does nothing on a {kind}: annotate its pods")
            for kind in ("Deployment", "StatefulSet", "Job", "CronJob")
        ),
        (workload("DaemonSet", pods=ELECTED), "belong to nodes"),
        (workload("Job", pods={KEYS.clustername_annotation: "c2"}), "does nothing without"),
        (typed(annotations={KEYS.clustername_annotation: "c2"}), "does nothing without"),
        (typed(labels=ELECTED), "make it an annotation"),
        (typed(annotations={"elect": ""}), "did you mean"),
        (typed(annotations={"multicluster.admirality.io/elect": ""}), "did you mean"),
        (typed(annotations={f"{KEYS.domain}/Elect": ""}), "did you mean"),
        (typed(annotations={**ELECTED, f"{KEYS.domain}/cluster-name": "c2"}), "did you mean"),
    ],
)
async def test_a_misspelled_or_misplaced_annotation_gives_a_kubectl_warning(
    plane, webhook, written, hint
):
    create = ("create", "-n", "elected", "-f", "-", "--dry-run=server")

    await plane.kubectl(*create, stdin=json.dumps(written))
    with pytest.raises(KubectlFailed, match=hint):
        await plane.kubectl(*create, "--warnings-as-errors", stdin=json.dumps(written))


@pytest.mark.parametrize(
    "written",
    [typed(annotations={"note": "elect"}), workload("Deployment"), typed(annotations=ELECTED)],
    ids=["pod", "deployment", "elected"],
)
async def test_the_warning_webhook_is_not_called_for_correct_or_unrelated_objects(
    plane, webhook, written
):
    webhook.asked.clear()
    create = ("create", "-n", "elected", "-f", "-", "--dry-run=server", "--warnings-as-errors")

    await plane.kubectl(*create, stdin=json.dumps(written))

    assert "hint" not in webhook.asked


@pytest.mark.parametrize("value", ["false", " No ", "off", "0"])
async def test_an_elect_annotation_with_a_false_value_does_not_elect_the_pod(plane, webhook, value):
    webhook.asked.clear()

    assert not is_proxy(
        await dry(plane, pod("declined", annotations={KEYS.elect_annotation: value}))
    )
    assert webhook.asked == []


async def test_a_pod_too_large_to_elect_is_rejected_with_its_name_in_the_error(plane, webhook):
    selector = {f"example.org/label-{number}": "x" * 60 for number in range(10_000)}
    large = pod("large-", annotations=ELECTED, nodeSelector=selector, generate=True)

    with pytest.raises(ApiError, match=r"elected/large-\*: .* Remove some of them") as caught:
        await plane.api.create(pods("elected"), large)

    assert caught.value.status == 413


async def test_a_pod_just_below_the_size_limit_becomes_a_proxy(plane, webhook):
    main = {"name": "main", "image": "none", "env": [{"name": "A", "value": "x" * 940_000}]}

    made = await dry(plane, pod("big", annotations=ELECTED, containers=[main]))

    assert is_proxy(made)


def injector(port, bundle):
    """Another webhook, called after ours, that adds a container to annotated pods."""
    return {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "MutatingWebhookConfiguration",
        "metadata": {"name": "zz-injector"},
        "webhooks": [
            {
                "name": "injector.example.org",
                "clientConfig": {
                    "url": f"https://127.0.0.1:{port}/mutate",
                    "caBundle": base64.b64encode(bundle).decode(),
                },
                "rules": [
                    {
                        "apiGroups": [""],
                        "apiVersions": ["v1"],
                        "operations": ["CREATE"],
                        "resources": ["pods"],
                    }
                ],
                "matchConditions": [
                    {
                        "name": "asked",
                        "expression": "has(object.metadata.annotations) && "
                        "'inject' in object.metadata.annotations",
                    }
                ],
                "sideEffects": "None",
                "admissionReviewVersions": ["v1"],
            }
        ],
    }


async def inject(body):
    request = json.loads(body)["request"]
    sidecar = {"name": "injected", "image": "none"}
    patch = [{"op": "add", "path": "/spec/containers/-", "value": sidecar}]
    response = {
        "uid": request["uid"],
        "allowed": True,
        "patchType": "JSONPatch",
        "patch": base64.b64encode(json.dumps(patch).encode()).decode(),
    }
    answer = {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response}
    return 200, json.dumps(answer).encode()


async def test_a_second_call_of_the_mcs_webhook_keeps_the_changes_made_by_another_webhook(
    plane, webhook
):
    data = CertificateAuthority(["127.0.0.1"]).renew_if_due({}, SystemClock().now())

    async def is_registered(path):
        return path == PODS_PATH

    async with WebhookServer(
        {PODS_PATH: inject}, is_registered, host="127.0.0.1", port=0
    ) as server:
        await server.serve_with_certificate(data["tls.crt"], data["tls.key"])
        await plane.apply(injector(server.url_port, data["ca.crt"]))
        try:
            asked = pod("twice", annotations={**ELECTED, "inject": ""}, nodeSelector={"a": "b"})
            await wait_admitted(plane, lambda made: len(made["spec"]["containers"]) == 2, asked)
            webhook.asked.clear()

            made = await dry(plane, asked)
        finally:
            await plane.api.delete(
                "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations/zz-injector"
            )

    # Each of the two rounds calls the optional and the mandatory webhook.
    assert webhook.asked == ["twice"] * 4
    assert is_proxy(made)
    assert made["metadata"]["finalizers"] == [KEYS.proxy_finalizer]
    assert [item["name"] for item in made["spec"]["containers"]] == ["main", "injected"]
    assert made["spec"]["nodeSelector"] == {"a": "b"}
    assert KEYS.removed_fields_annotation not in made["metadata"]["annotations"]


async def test_only_elected_pods_are_rejected_while_the_webhook_is_down(plane, webhook):
    webhook.call(webhook.stop())
    try:
        with pytest.raises(ApiError, match="failed calling webhook"):
            await dry(plane, pod("x", annotations=ELECTED))
        assert not is_proxy(await dry(plane, pod("y")))
        assert not is_proxy(await dry(plane, pod("z", annotations=ELECTED), "default"))
    finally:
        webhook.call(webhook.start())
    assert is_proxy(await dry(plane, pod("x", annotations=ELECTED)))


async def test_a_deleted_or_changed_webhook_configuration_is_repaired(plane, webhook):
    path = f"/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations/{WEBHOOK}"
    await plane.api.delete(path)

    webhook.call(webhook.webhook.reconcile())

    await plane.api.merge(path, {"metadata": {"labels": {"mine": "x"}}})
    before = await plane.api.get(path)
    webhook.call(webhook.webhook.reconcile())
    assert await plane.api.get(path) == before
    await plane.api.merge(path, {"webhooks": []})
    webhook.call(webhook.webhook.reconcile())
    assert without_words(await plane.api.get(path)) == without_words(before)
    await wait_admitted(plane, is_proxy)
    assert webhook.call(webhook.cluster.get(WEBHOOKS, WEBHOOK)).metadata.name == WEBHOOK


def without_words(registration):
    """Return the webhooks without the random path suffix, which each registration regenerates."""
    return json.loads(re.sub(r"/[0-9a-f]{32}\b", "", json.dumps(registration["webhooks"])))


async def test_a_forged_proxy_is_rejected_in_namespaces_that_did_not_opt_in(plane, webhook):
    with pytest.raises(ApiError, match="mcs is not enabled in its namespace"):
        await dry(plane, forged("x"), "default")
    waiting = await plane.api.create(pods("default"), pod("waiting", schedulerName="mcs"))
    path = f"{pods('default')}/waiting"
    tolerations = [*waiting["spec"]["tolerations"], *PROXY_TOLERATIONS]
    with pytest.raises(ApiError, match="pods are elected when they are created"):
        await plane.api.merge(path, {"spec": {"tolerations": tolerations}})
    assert (await plane.api.merge(path, {"metadata": {"labels": {"a": "b"}}}))["metadata"]["labels"]
