"""A delegate keeps the pull secrets and amounts that webhooks set, but not the defaults."""

import base64
import json

import pytest

from mcs.admission.pod_review import review_pod
from mcs.agent.webhook.injected_values import InjectedValueFetcher
from mcs.kubernetes.kinds import LIMIT_RANGES, SERVICE_ACCOUNTS
from mcs.kubernetes.observations import observe_proxy
from mcs.kubernetes.pods.user_pod import LIMIT_RANGER_ANNOTATION, reconstruct_user_pod
from mcs.ports import Patch
from mcs.testing.api_server.patches import patched
from tests.kubernetes.proxies import ELECTED, KEYS, as_read
from tests.support.members import Log, Member

DEFAULTS = {"defaultRequest": {"cpu": "100m", "memory": "64Mi"}, "default": {"cpu": "1"}}


async def admit(resources=None, secrets=(), account="app", account_annotations=None):
    """Return the proxy of a pod whose user wrote none of these values."""
    cluster = Member(Log(), "c1").cluster
    for kind, fields in (
        (SERVICE_ACCOUNTS, {"imagePullSecrets": [{"name": "own"}]}),
        (LIMIT_RANGES, {"spec": {"limits": [{"type": "Container", **DEFAULTS}]}}),
    ):
        metadata = {
            "name": "default" if account == "default" else "app",
            "annotations": account_annotations or {},
        }
        await cluster.create(kind, {"metadata": metadata, **fields}, namespace="default")
    written = {"f:spec": {"f:containers": {'k:{"name":"main"}': {"f:name": {}}}}}
    pod = {
        "metadata": {
            "annotations": {**ELECTED, LIMIT_RANGER_ANNOTATION: "set"},
            "managedFields": [{"fieldsV1": written}],
        },
        "spec": {
            "containers": [{"name": "main", "resources": resources or {}}],
            "serviceAccountName": account,
            "imagePullSecrets": [{"name": name} for name in secrets],
        },
    }
    request = {"uid": "1", "operation": "CREATE", "namespace": "default", "object": pod}
    body = json.dumps({"request": request}).encode()

    injected = await InjectedValueFetcher(cluster).fetch_annotation(body)
    _, answer = review_pod(body, KEYS, injected=injected)

    patch = json.loads(base64.b64decode(json.loads(answer)["response"]["patch"]))
    return as_read(patched(pod, patch, Patch.JSON))


async def get_sent_spec(resources=None, **fields):
    return reconstruct_user_pod(await admit(resources, **fields), KEYS).spec


@pytest.mark.parametrize("account", ["app", "default"])
async def test_an_account_with_a_gke_identity_keeps_its_pod_in_the_source(account, monkeypatch):
    monkeypatch.setattr("mcs.testing.api_server.cluster.VERSION", "v1.34.1-gke.100")
    annotations = {"iam.gke.io/gcp-service-account": "a@example.com"}

    proxy = await admit(account=account, account_annotations=annotations)

    assert [item.name for item in observe_proxy(proxy, KEYS).dependencies] == [
        "gke-workload-identity"
    ]
    assert not observe_proxy(await admit(), KEYS).dependencies


async def test_only_the_amounts_that_equal_the_limit_range_are_removed():
    requests = {"cpu": "100m", "memory": "3Gi"}

    spec = await get_sent_spec({"requests": requests, "limits": {"cpu": "1", "a.io/fuse": "1"}})

    expected = {"requests": {"memory": "3Gi"}, "limits": {"a.io/fuse": "1"}}
    assert spec["containers"][0]["resources"] == expected


async def test_only_the_pull_secrets_of_the_account_are_removed():
    spec = await get_sent_spec(secrets=["own", "mirror", "app-dockercfg-x7k2p"])

    assert spec["imagePullSecrets"] == [{"name": "mirror"}]


async def test_no_pull_secret_leaves_the_source_if_the_account_cannot_be_read(caplog):
    assert "imagePullSecrets" not in await get_sent_spec(secrets=["own"], account="unknown")
    assert "cannot be read" in caplog.text
