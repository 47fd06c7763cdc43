"""A remote pod keeps its identity, on real kubelets and with no route between the clusters.

The target has nothing but the namespaces: no ServiceAccount, Role or definition of Argo.
"""

import asyncio
import base64
import json

import pytest
import yaml
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, utils

from mcs.kubernetes.pods.identity import TOKEN_PATH
from mcs.names import OPEN_NAMESPACE, Keys
from tests.containers.python import with_python
from tests.containers.recipes import recipe
from tools.cluster.api import Api, ApiError
from tools.cluster.kubelet import NodeOptions
from tools.federation import Federation
from tools.installation import parts
from tools.installation.python_tools import locate_python
from tools.polling import WaitTimeout
from tools.third_party.argo import ArgoController

pytestmark = [pytest.mark.kubernetes, pytest.mark.needs("containerd", "coredns", "argo", "moto")]

KEYS = Keys()
TO_AWAY = "to.multicluster-scheduler/away"
ELECTED = {KEYS.elect_annotation: ""}
# Only the ServiceAccount `runner` is lent in `TEAM`, and all of `ARGO` is shared.
TEAM, ARGO = "team", "ml"
RUNNER = f"system:serviceaccount:{TEAM}:runner"
PODS = f"/api/v1/namespaces/{TEAM}/pods"
CLOUD = "sts.amazonaws.com"
LIMIT_S = 150.0
WHOAMI = "kubectl auth whoami -o jsonpath='{.status.userInfo.username}'"

SOURCE_OBJECTS = f"""
apiVersion: v1
kind: ServiceAccount
metadata: {{name: runner, namespace: {TEAM}, labels: {{{TO_AWAY}: enabled}}}}
imagePullSecrets: [{{name: registry}}]
---
apiVersion: v1
kind: Secret
metadata: {{name: registry, namespace: {TEAM}}}
type: kubernetes.io/dockerconfigjson
stringData: {{.dockerconfigjson: '{{"auths": {{}}}}'}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{name: private, namespace: {TEAM}}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{name: runner, namespace: {TEAM}}}
roleRef: {{apiGroup: rbac.authorization.k8s.io, kind: Role, name: runner}}
subjects: [{{kind: ServiceAccount, name: runner}}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{name: runner, namespace: {TEAM}}}
rules: [{{apiGroups: [""], resources: [pods, configmaps], verbs: [get, list, watch]}}]
"""
# These objects and settings have the same names and values as in Argo's quick start.
QUICK_START = f"""
apiVersion: v1
kind: Secret
metadata: {{name: my-minio-cred, namespace: {ARGO}}}
stringData: {{accesskey: admin, secretkey: password}}
---
apiVersion: v1
kind: Service
metadata: {{name: minio, namespace: {ARGO}}}
spec: {{selector: {{app: minio}}, ports: [{{name: api, port: 9000}}]}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{name: executor, namespace: {ARGO}}}
rules: [{{apiGroups: [argoproj.io], resources: [workflowtaskresults], verbs: [create, patch]}}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{name: executor-default, namespace: {ARGO}}}
roleRef: {{apiGroup: rbac.authorization.k8s.io, kind: Role, name: executor}}
subjects: [{{kind: ServiceAccount, name: default}}]
"""
ARTIFACT_REPOSITORY = {
    "archiveLogs": True,
    "s3": {
        "bucket": "my-bucket",
        "endpoint": "minio:9000",
        "insecure": True,
        "accessKeySecret": {"name": "my-minio-cred", "key": "accesskey"},
        "secretKeySecret": {"name": "my-minio-cred", "key": "secretkey"},
    },
}
S3_SERVER = """
import threading, urllib.request
from moto.server import ThreadedMotoServer
ThreadedMotoServer("0.0.0.0", 9000).start()
urllib.request.urlopen(urllib.request.Request("http://127.0.0.1:9000/my-bucket", method="PUT"))
open("/tmp/ready", "w")
threading.Event().wait()
"""


@pytest.fixture(scope="module")
def federation():
    node = NodeOptions(programs={"argoexec": parts.locate("argo")["argoexec"]})
    made = Federation(
        "home",
        "away",
        roles={"home": "--source", "away": "--target"},
        node=node,
        relays=True,
        # An API server issues no token for less than ten minutes.
        environment={"MCS_TOKEN_RENEWAL": "3"},
    )

    async def start():
        await made.start()
        for name, plane in made.planes.items():
            shared = {TO_AWAY: "all"} if name == "home" else {}
            await plane.apply([namespace(TEAM), namespace(ARGO, shared)])
            for each in (TEAM, ARGO):
                await plane.api.wait(f"/api/v1/namespaces/{each}/serviceaccounts/default", bool)
        await made.planes["home"].apply(SOURCE_OBJECTS)

    try:
        asyncio.run(start())
        yield made
    finally:
        made.close()


def namespace(name, labels=None):
    metadata = {"name": name, "labels": {**OPEN_NAMESPACE, **(labels or {})}}
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}


def pod(name, script, annotations=ELECTED, container=None, **spec):
    """Return a pod of the account `runner` that runs a shell script, with kubectl on its path."""
    kubectl = parts.locate("kubernetes")["kubectl"]
    main = {"name": "main", "image": "shell", "command": ["sh", "-c", script], **(container or {})}
    main["volumeMounts"] = [
        *main.get("volumeMounts", ()),
        {"name": "kubectl", "mountPath": "/bin/kubectl"},
    ]
    spec = {
        "serviceAccountName": "runner",
        "restartPolicy": "Never",
        "terminationGracePeriodSeconds": 1,
        "containers": [main],
        **spec,
    }
    spec["volumes"] = [
        *spec.get("volumes", ()),
        {"name": "kubectl", "hostPath": {"path": str(kubectl)}},
    ]
    return {"metadata": {"name": name, "annotations": annotations}, "spec": with_python(spec)}


async def wait_for_output(federation, name, text, *, poke=False):
    """Wait until a remote pod has printed `text`, and return its output as a list of lines."""
    away, delegate = federation.planes["away"], f"home-{TEAM}-{name}"

    async def read():
        pods = await away.api.items(f"{PODS}?fieldSelector=metadata.name={delegate}")
        if not pods or pods[0]["status"]["phase"] == "Pending":
            return None
        if poke:
            # A kubelet refreshes a pod's volumes once a minute, or at once when the pod changes.
            version = pods[0]["metadata"]["resourceVersion"]
            await away.api.merge(
                f"{PODS}/{delegate}", {"metadata": {"annotations": {"v": version}}}
            )
        output = await away.kubectl("logs", "-n", TEAM, delegate)
        assert text in output or pods[0]["status"]["phase"] == "Running", output
        return text in output and output.splitlines()

    try:
        return await federation.wait(f"{name} prints {text}", read, LIMIT_S)
    except WaitTimeout as error:
        described = await federation.planes["home"].kubectl("describe", "pod", "-n", TEAM, name)
        raise AssertionError(described) from error


def decode(part):
    return base64.urlsafe_b64decode(part + "==")


async def verify(plane, token):
    """Return a token's claims if a published key of the cluster signed it, as a cloud checks."""
    header, claims, signature = token.split(".")
    keys = json.loads(await plane.kubectl("get", "--raw", "/openid/v1/jwks"))["keys"]
    for key in (key for key in keys if key["kid"] == json.loads(decode(header))["kid"]):
        x, y = (int.from_bytes(decode(key[name])) for name in "xy")
        r, s = int.from_bytes(decode(signature)[:32]), int.from_bytes(decode(signature)[32:])
        ec.EllipticCurvePublicNumbers(x, y, ec.SECP256R1()).public_key().verify(
            utils.encode_dss_signature(r, s),
            f"{header}.{claims}".encode(),
            ec.ECDSA(hashes.SHA256()),
        )
        return json.loads(decode(claims))
    return None


async def read_token_secret(federation, name):
    """Return the path and the decoded content of the Secret with a delegate's tokens."""
    away = federation.planes["away"].api
    delegate = await away.wait(f"{PODS}/home-{TEAM}-{name}", bool, LIMIT_S)
    secret = delegate["metadata"]["annotations"][KEYS.tokens_annotation]
    path = f"/api/v1/namespaces/{TEAM}/secrets/{secret}"
    data = (await away.wait(path, bool))["data"]
    return path, {key: base64.b64decode(value).decode() for key, value in data.items()}


async def test_a_remote_pod_is_its_own_account_and_finds_itself_in_the_source(federation):
    home, away = federation.planes.values()
    script = (
        f"{WHOAMI}; echo; kubectl get pod $HOSTNAME -o jsonpath='{{.metadata.uid}}'; echo;"
        f"echo $ACCOUNT $(cat {TOKEN_PATH}/namespace); kubectl auth can-i list secrets; echo end"
    )
    account = {
        "name": "ACCOUNT",
        "valueFrom": {"fieldRef": {"fieldPath": "spec.serviceAccountName"}},
    }
    proxy = await home.api.create(PODS, pod("self", script, container={"env": [account]}))

    output = await wait_for_output(federation, "self", "end")

    assert output == [RUNNER, proxy["metadata"]["uid"], f"runner {TEAM}", "no", "end"]
    spec = (await away.api.get(f"{PODS}/home-{TEAM}-self"))["spec"]
    assert (spec["serviceAccountName"], spec["automountServiceAccountToken"]) == ("default", False)
    [pull_secret] = spec["imagePullSecrets"]
    copy = await away.api.get(f"/api/v1/namespaces/{TEAM}/secrets/{pull_secret['name']}")
    assert copy["type"] == "kubernetes.io/dockerconfigjson"


async def test_a_pod_can_decline_its_token_or_its_sources_identity(federation):
    home = federation.planes["home"]
    for plane in federation.planes.values():
        labels = {TO_AWAY: "enabled", "from.multicluster-scheduler/home": "enabled"}
        account = {"metadata": {"name": "both", "labels": labels}}
        await plane.api.create(f"/api/v1/namespaces/{TEAM}/serviceaccounts", account)
    script = f"cat {TOKEN_PATH}/token; echo; echo end"
    there = {**ELECTED, KEYS.identity_annotation: "target"}
    await home.api.create(PODS, pod("none", script, automountServiceAccountToken=False))
    await home.api.create(PODS, pod("there", script, there, serviceAccountName="both"))

    assert "No such file" in "".join(await wait_for_output(federation, "none", "end"))
    token, _ = await wait_for_output(federation, "there", "\nend")
    claims = await verify(federation.planes["away"], token)
    assert claims["sub"] == f"system:serviceaccount:{TEAM}:both"


async def test_a_pod_watches_the_sources_api_through_a_renewal_of_its_token(federation):
    home = federation.planes["home"]
    script = (
        f"kubectl get configmaps --watch -o name & first=$(cat {TOKEN_PATH}/token);"
        f'while [ "$(cat {TOKEN_PATH}/token)" = "$first" ]; do sleep 1; done;'
        f"echo renewed as $({WHOAMI}); wait"
    )
    await home.api.create(PODS, pod("watcher", script))
    await wait_for_output(federation, "watcher", "configmap/kube-root-ca.crt")

    await wait_for_output(federation, "watcher", f"renewed as {RUNNER}", poke=True)
    await home.api.create(f"/api/v1/namespaces/{TEAM}/configmaps", {"metadata": {"name": "later"}})

    await wait_for_output(federation, "watcher", "configmap/later")
    await home.api.delete(f"{PODS}/watcher")


async def test_tokens_come_from_the_source_stay_secret_and_end_with_the_proxy(federation):
    home, away = federation.planes.values()
    sources = [
        {"serviceAccountToken": {"path": "cloud", "audience": CLOUD, "expirationSeconds": 86_400}},
        {"serviceAccountToken": {"path": "mesh", "audience": "istio-ca"}},
    ]
    script = (
        f"for f in /t/cloud /t/mesh {TOKEN_PATH}/token; do cat $f; echo; done; echo end; sleep 999"
    )
    manifest = pod(
        "cloud",
        script,
        container={"volumeMounts": [{"name": "tokens", "mountPath": "/t"}]},
        volumes=[{"name": "tokens", "projected": {"sources": sources}}],
    )
    proxy = await home.api.create(PODS, manifest)
    cloud, mesh, token, _ = await wait_for_output(federation, "cloud", "\nend")

    claims, api_claims = await verify(home, cloud), await verify(home, token)
    assert (claims["sub"], claims["aud"]) == (RUNNER, [CLOUD])
    assert claims["kubernetes.io"]["pod"]["uid"] == proxy["metadata"]["uid"]
    assert {each["exp"] - each["iat"] for each in (claims, api_claims)} == {3600}
    assert await verify(away, cloud) is None
    assert (await verify(away, mesh))["sub"] == f"system:serviceaccount:{TEAM}:default"

    client = Api(home.url, home.folder / "ca.crt", token=token)
    assert await client.items(PODS)
    secret, files = await read_token_secret(federation, "cloud")
    await home.api.delete(f"{PODS}/cloud")
    await home.api.wait_gone(f"{PODS}/cloud", LIMIT_S)
    await away.api.wait_gone(secret)

    async def is_refused():
        try:
            await client.items(PODS)
        except ApiError as error:
            return error.status == 401

    # The API server caches a successful authentication for ten seconds.
    await federation.wait("the token is refused", is_refused)
    written = b"".join(file.read_bytes() for file in federation.folder.rglob("*") if file.is_file())
    assert proxy["metadata"]["uid"].encode() in written, "the files include the event log"
    for each in (cloud, token, files["token"]):
        assert each.split(".")[2].encode() not in written
        assert base64.b64encode(each.encode()) not in written


async def test_the_agent_gets_only_short_bound_tokens_of_lent_accounts(federation):
    home = federation.planes["home"]
    agent = await home.api_for("mcs-system/mcs-agent")
    bound = {}
    for account in ("runner", "private"):
        # A scheduling gate keeps the pods from running.
        gated = pod(account, "", {}, serviceAccountName=account, schedulingGates=[{"name": "x"}])
        await home.api.create(PODS, gated)
        bound[account] = {"boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": account}}

    async def request(account, spec, where=TEAM):
        path = f"/api/v1/namespaces/{where}/serviceaccounts/{account}/token"
        try:
            return (await agent.create(path, {"spec": spec}))["kind"]
        except ApiError as error:
            return str(error)

    by_secret = {"boundObjectRef": {"apiVersion": "v1", "kind": "Secret", "name": "registry"}}
    assert await request("runner", bound["runner"]) == "TokenRequest"
    assert "label lends" in await request("private", bound["private"])
    for spec in ({}, by_secret, {**bound["runner"], "expirationSeconds": 3607}):
        assert "bound to a pod and expire within an hour" in await request("runner", spec)
    assert "cannot create resource" in await request("default", {}, "kube-system")


def build_s3_server():
    interpreter = locate_python("moto")
    container = {
        "name": "main",
        "image": "shell",
        "command": [str(interpreter), "-c", S3_SERVER],
        "readinessProbe": {"exec": {"command": ["ls", "/tmp/ready"]}, "periodSeconds": 1},
    }
    spec = with_python({"containers": [container]}, str(interpreter.parent.parent))
    return {"metadata": {"name": "minio", "labels": {"app": "minio"}}, "spec": spec}


async def test_argos_quick_start_passes_artifacts_between_remote_steps(federation):
    home, away = federation.planes.values()
    workflows = f"/apis/argoproj.io/v1alpha1/namespaces/{ARGO}/workflows"
    pods = f"/api/v1/namespaces/{ARGO}/pods"
    [workflow] = recipe("argo")
    steps, make, add = workflow["spec"]["templates"]
    make["outputs"]["artifacts"] = [{"name": "file", "path": "/tmp/number"}]
    passed = {"name": "file", "from": "{{steps.make.outputs.artifacts.file}}"}
    steps["steps"][1][0]["arguments"]["artifacts"] = [passed]
    add["inputs"]["artifacts"] = [{"name": "file", "path": "/tmp/file"}]
    script = "expr $(cat /tmp/file) + {{inputs.parameters.number}} > /tmp/sum"
    add["container"]["command"] = ["sh", "-c", script]
    add["outputs"] = {"parameters": [{"name": "sum", "valueFrom": {"path": "/tmp/sum"}}]}
    await home.apply(QUICK_START)
    await home.api.create(pods, build_s3_server())

    executor = f"argoproj/argoexec:{parts.get_version('argo')}"
    settings = {"artifactRepository": ARTIFACT_REPOSITORY}
    async with ArgoController(home, executor=executor, settings=settings):
        await home.kubectl(
            "wait", "-n", ARGO, "pod/minio", "--for=condition=Ready", "--timeout=150s"
        )
        await home.api.create(workflows, workflow)
        ended = await home.api.wait(
            f"{workflows}/sum", lambda each: each.get("status", {}).get("finishedAt"), LIMIT_S
        )

    assert ended["status"]["phase"] == "Succeeded", yaml.safe_dump(ended["status"])
    nodes = {node["displayName"]: node for node in ended["status"]["nodes"].values()}
    assert nodes["add"]["outputs"]["parameters"][0]["value"] == "82"
    for name in ("make", "add"):
        assert nodes[name]["hostNodeName"] == "mcs-away"
        assert "main-logs" in {each["name"] for each in nodes[name]["outputs"]["artifacts"]}
    assert "argoproj.io" not in await away.kubectl("get", "crds")
    assert not await away.api.items(f"/apis/rbac.authorization.k8s.io/v1/namespaces/{ARGO}/roles")
