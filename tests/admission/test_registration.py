import base64
import copy

import pytest

from mcs.admission.registration import (
    WebhookService,
    WebhookUrl,
    build_webhook_configuration,
)
from mcs.kubernetes.drift import build_drift_patch
from mcs.names import Keys

KEYS = Keys()


def webhook(at=None, *, source=True):
    at = at or WebhookUrl("https://10.0.0.1:9443/")
    made = build_webhook_configuration(at, b"PEM", KEYS, source=source, target=not source)
    return made["webhooks"][1 if source else 0]


def test_the_webhook_is_called_for_elected_pods_in_labelled_namespaces_only():
    hook = webhook()

    assert hook["namespaceSelector"] == {"matchLabels": {"multicluster-scheduler": "enabled"}}
    [condition] = hook["matchConditions"]
    assert (
        "'multicluster.admiralty.io/elect' in object.metadata.annotations"
        in (condition["expression"])
    )
    assert hook["rules"][0]["operations"] == ["CREATE", "UPDATE"]
    assert hook["rules"][0]["resources"] == ["pods"]


def test_pods_are_rejected_if_the_webhook_is_unavailable():
    hook = webhook()

    assert (hook["failurePolicy"], hook["sideEffects"], hook["reinvocationPolicy"]) == (
        "Fail",
        "None",
        "IfNeeded",
    )


def test_the_webhook_is_registered_by_url_or_service():
    bundle = base64.b64encode(b"PEM").decode()

    assert webhook()["clientConfig"] == {
        "caBundle": bundle,
        "url": "https://10.0.0.1:9443/mutate",
    }
    assert webhook(WebhookService(namespace="mcs-system", name="agent"))["clientConfig"] == {
        "caBundle": bundle,
        "service": {"namespace": "mcs-system", "name": "agent", "port": 443, "path": "/mutate"},
    }
    assert WebhookService(namespace="n", name="s").hosts == (
        "s.n.svc",
        "s.n.svc.cluster.local",
        "s.n",
    )


WANTED = build_webhook_configuration(WebhookUrl("https://a"), b"PEM", KEYS)


def test_an_unchanged_webhook_configuration_needs_no_patch():
    actual = copy.deepcopy(WANTED)
    actual["metadata"] |= {"uid": "u", "labels": {"mine": "x"}}

    assert build_drift_patch(WANTED, actual) is None


def test_api_server_defaults_do_not_count_as_drift():
    actual = copy.deepcopy(WANTED)
    actual["webhooks"][0]["rules"][0]["more"] = "x"
    actual["webhooks"][0]["added"] = {}
    del actual["webhooks"][-1]["objectSelector"]

    assert build_drift_patch(WANTED, actual) is None


@pytest.mark.parametrize(
    "broken",
    [
        {"failurePolicy": "Ignore"},
        {"matchConditions": []},
        {"rules": []},
        {"namespaceSelector": {}},
        {"clientConfig": {"url": "https://a/mutate", "caBundle": "old"}},
    ],
)
def test_the_patch_for_a_modified_webhook_configuration_restores_all_its_webhooks(broken):
    actual = copy.deepcopy(WANTED)
    actual["webhooks"][1] |= broken

    assert build_drift_patch(WANTED, actual) == {"webhooks": WANTED["webhooks"]}


def test_an_extra_webhook_in_the_webhook_configuration_counts_as_drift():
    actual = copy.deepcopy(WANTED)
    actual["webhooks"].append({"name": "other"})

    assert build_drift_patch(WANTED, actual) is not None
    assert build_drift_patch(WANTED, {}) is not None
