"""The delegate of a pod that keeps its identity, and the values that belong to that identity."""

import json

import pytest

from mcs.errors import BadManifest
from mcs.kubernetes.objects.copies import decode_copies_annotation
from mcs.kubernetes.objects.task_results import INSTANCE_LABEL, NODE_ID_ANNOTATION
from mcs.kubernetes.pods.admitted_identity import (
    AZURE_WEBHOOK_LABEL,
    AdmittedIdentity,
    find_admitted_identity,
    remove_source_cloud_roles,
)
from mcs.kubernetes.pods.delegate import build_delegate_manifest
from mcs.kubernetes.pods.downward_api import SPARK_PROPERTIES_FILE
from mcs.kubernetes.pods.identity import TOKEN_PATH, list_lent_tokens, make_token_secret_name
from mcs.names import Keys, PodKey

KEYS = Keys()
SECRET = make_token_secret_name("u-1.1")
ACCOUNT = {"name": "ACCOUNT", "valueFrom": {"fieldRef": {"fieldPath": "spec.serviceAccountName"}}}


def delegate(spec, secret=SECRET, **user_pod):
    return build_delegate_manifest(
        json.dumps({"spec": spec, **user_pod}),
        keys=KEYS,
        source="c1",
        target="c2",
        pod=PodKey("default", "a"),
        uid="u-1",
        attempt=1,
        name="c1-default-a",
        token_secret=secret,
    )


def token(audience="", **fields):
    return {"serviceAccountToken": {"path": "token", "audience": audience, **fields}}


def projected(name, *sources):
    return {"name": name, "projected": {"sources": list(sources)}}


def variables(container):
    return {item["name"]: item.get("value", item.get("valueFrom")) for item in container["env"]}


def test_the_secret_has_a_key_for_each_file_that_the_delegate_mounts():
    spec = {
        "volumes": [
            projected(
                "api", token(expirationSeconds=3607), {"configMap": {"name": "kube-root-ca.crt"}}
            ),
            projected("azure", token("api://AzureADTokenExchange", expirationSeconds=86_400)),
            projected("vault", token("vault", expirationSeconds=7200)),
            projected("vault-again", token("vault", expirationSeconds=600)),
        ]
    }

    tokens, made = list_lent_tokens(spec), delegate(spec)

    assert [*tokens.values()] == [("", 3600), ("api://AzureADTokenExchange", 3600), ("vault", 600)]
    sources = [
        item for volume in made["spec"]["volumes"] for item in volume["projected"]["sources"]
    ]
    assert {source["secret"]["name"] for source in sources} == {SECRET}
    assert {source["secret"]["items"][0]["key"] for source in sources} == {*tokens, "ca.crt"}
    assert made["metadata"]["annotations"][KEYS.tokens_annotation] == SECRET


def test_a_pod_without_a_token_gets_none_from_either_cluster():
    made = delegate({"serviceAccountName": "runner", "serviceAccount": "runner", "hostname": "h"})

    assert made["spec"] == {"automountServiceAccountToken": False, "hostname": "h"}
    assert KEYS.tokens_annotation not in made["metadata"]["annotations"]


@pytest.mark.parametrize("items", [None, [{"key": "token", "path": "stolen"}]])
def test_a_volume_of_the_root_ca_shows_no_token(items):
    volume = {"name": "ca", "configMap": {"name": "kube-root-ca.crt", "items": items}}

    [made] = delegate({"volumes": [volume]})["spec"]["volumes"]

    assert made["secret"] == {"secretName": SECRET, "items": [{"key": "ca.crt", "path": "ca.crt"}]}


def test_a_secret_at_the_path_of_the_token_becomes_a_short_lived_token():
    spec = {
        "containers": [{"volumeMounts": [{"name": "old", "mountPath": TOKEN_PATH}]}],
        "volumes": [{"name": "old", "secret": {"secretName": "runner-token"}}],
    }

    made = delegate(spec)

    assert list_lent_tokens(spec) == {"token": ("", 3600)}
    assert "runner-token" not in json.dumps(made)
    assert made["spec"]["volumes"][0]["projected"]["sources"][0]["secret"]["name"] == SECRET


@pytest.mark.parametrize(
    "volume",
    [
        projected("istio-token", token("custom")),
        projected("mesh", token("identity.l5d.io")),
        projected("eks-pod-identity-token", token("pods.eks.amazonaws.com")),
    ],
)
def test_a_token_for_the_targets_own_services_stays_the_targets(volume):
    mesh = {"env": [ACCOUNT], "volumeMounts": [{"name": volume["name"], "mountPath": "/t"}]}
    spec = {"serviceAccountName": "runner", "containers": [{"env": [ACCOUNT]}, mesh]}

    made = delegate({**spec, "volumes": [volume]})["spec"]

    assert not list_lent_tokens({"volumes": [volume]})
    assert made["volumes"] == [volume]
    accounts = [variables(container)["ACCOUNT"] for container in made["containers"]]
    assert accounts == ["runner", ACCOUNT["valueFrom"]]


def test_the_variables_of_the_api_server_come_first_and_yield_to_the_pods_own():
    own = {"name": "KUBERNETES_SERVICE_PORT", "value": "6443"}

    [container] = delegate({"initContainers": [{"env": [own]}]})["spec"]["initContainers"]

    assert container["env"][0] == {
        "name": "KUBERNETES_SERVICE_HOST",
        "value": "kubernetes.default.svc",
    }
    assert [item for item in container["env"] if item["name"] == own["name"]] == [own]


@pytest.mark.parametrize("secret", ["", make_token_secret_name("u-2.1")])
def test_no_other_remote_pod_can_name_the_secret_with_a_delegates_tokens(secret):
    reference = {"name": SECRET}
    spec = {
        "imagePullSecrets": [reference],
        "containers": [{"envFrom": [{"secretRef": reference}]}],
        "volumes": [{"secret": {"secretName": SECRET}}, projected("p", {"secret": reference})],
    }
    metadata = {"annotations": {KEYS.tokens_annotation: SECRET}}

    made = delegate(spec, secret, metadata=metadata, admittedIdentity={"pullSecrets": [SECRET]})

    assert f'"{SECRET}"' not in json.dumps(made["spec"])
    assert KEYS.tokens_annotation not in made["metadata"]["annotations"]


def test_only_a_pod_that_keeps_its_account_gets_the_pull_secrets_of_that_account():
    admitted = {"admittedIdentity": {"pullSecrets": ["registry"]}}

    kept = delegate({}, **admitted)

    [copied] = decode_copies_annotation(kept["metadata"]["annotations"][KEYS.copies_annotation])
    assert copied.name == "registry"
    assert kept["spec"]["imagePullSecrets"][0]["name"].startswith("c1-registry-")
    assert "imagePullSecrets" not in delegate({}, "", **admitted)["spec"]


def test_programs_that_look_up_their_own_pod_get_the_name_in_the_api_that_they_use():
    name = {"fieldRef": {"fieldPath": "metadata.name"}}
    container = {
        "args": ["--properties-file", SPARK_PROPERTIES_FILE],
        "env": [
            {"name": "ACTIONS_RUNNER_POD_NAME", "valueFrom": name},
            {"name": "ARGO_WORKFLOW_NAME"},
        ],
    }
    metadata = {
        "annotations": {NODE_ID_ANNOTATION: "step"},
        "labels": {AZURE_WEBHOOK_LABEL: "true"},
    }

    kept, other = (
        delegate({"containers": [container]}, s, metadata=metadata) for s in (SECRET, "")
    )

    [in_source], [in_target] = kept["spec"]["containers"], other["spec"]["containers"]
    assert in_source["args"] == container["args"] != in_target["args"]
    assert "proxypod-name" in str(variables(in_source)["ACTIONS_RUNNER_POD_NAME"])
    assert variables(in_target)["ACTIONS_RUNNER_POD_NAME"] == name
    assert "ARGO_NODE_ID" in variables(in_target).keys() - variables(in_source).keys()
    # The target's own Argo controller must ignore the delegate in both cases.
    assert INSTANCE_LABEL in kept["metadata"]["labels"]
    assert other["metadata"]["labels"].keys() - kept["metadata"]["labels"] == {AZURE_WEBHOOK_LABEL}


@pytest.mark.parametrize(
    "user_pod",
    [
        {"spec": {"volumes": [projected("p", {"serviceAccountToken": {}})]}},
        {"spec": {"volumes": [projected("p", 1)]}},
        {"spec": {"containers": [{"env": [1]}]}},
        {"spec": {}, "admittedIdentity": {"pullSecrets": 1}},
    ],
)
def test_a_malformed_pod_is_a_bad_manifest(user_pod):
    with pytest.raises(BadManifest):
        delegate(**user_pod)


def cloud_spec(*names):
    return {"containers": [{"name": "main", "env": [{"name": name} for name in names]}]}


def written(*names):
    """Return the `managedFields` of a client that wrote these variables."""
    env = {f'k:{{"name":"{name}"}}': {} for name in names}
    return {"f:containers": {'k:{"name":"main"}': {"f:env": env}}}


def test_only_values_that_no_client_wrote_belong_to_the_account():
    spec = cloud_spec("AWS_REGION", "AWS_ROLE_ARN", "OTHER") | {"imagePullSecrets": [{"name": "r"}]}

    assert find_admitted_identity(spec, written("AWS_REGION")) == AdmittedIdentity(
        pull_secrets=("r",), variables={"main": ("AWS_ROLE_ARN",)}
    )
    everything = written("AWS_REGION", "AWS_ROLE_ARN") | {"f:imagePullSecrets": {}}
    assert find_admitted_identity(spec, everything) is None
    assert find_admitted_identity(spec, {}) is None


@pytest.mark.parametrize(
    ("annotations", "left", "warned"),
    [
        ({}, "AWS_REGION AWS_ROLE_ARN AWS_DEFAULT_REGION AZURE_CLIENT_ID", 2),
        ({"eks.amazonaws.com/role-arn": "arn"}, "AWS_REGION AZURE_CLIENT_ID", 1),
        (
            {"azure.workload.identity/client-id": "id"},
            "AWS_REGION AWS_ROLE_ARN AWS_DEFAULT_REGION",
            1,
        ),
    ],
)
def test_the_sources_cloud_role_yields_only_to_a_role_of_the_target(annotations, left, warned):
    spec = cloud_spec("AWS_REGION", "AWS_ROLE_ARN", "AWS_DEFAULT_REGION", "AZURE_CLIENT_ID")
    admitted = find_admitted_identity(spec, written("AWS_REGION"))

    remaining = remove_source_cloud_roles(spec, admitted, annotations)

    assert (list(variables(spec["containers"][0])), len(remaining)) == (left.split(), warned)
