"""Users who have only a kubeconfig query mcs through the API server of their cluster.

Pods are created in c1 and run in c2, which is only a target. The tests share one federation, and
the last test stops its components one after another.
"""

import asyncio
import base64
import contextlib
import json
import os
import re
import ssl
import sys
from pathlib import Path
from typing import NamedTuple

import aiohttp
import pytest
import yaml

from mcs.admission.placement_queries import NOT_AUTHORIZED_MESSAGE
from mcs.app.cluster_queries import open_query_sender
from mcs.deployment.placement_queries import build_placement_query_objects
from mcs.errors import Forbidden, NoSuchMoment, NotReady, Unavailable
from mcs.names import Keys
from mcs.query.errors import NotInLog
from mcs.query.listings.pods import PodFilter
from mcs.query.pods.references import PodOrWorkload
from mcs.query.scoped.client import ScopedQueryClient
from tests.control_planes.conftest import opt_in
from tests.control_planes.pods import DOMAIN, pod, template
from tools.cluster.api import ApiError
from tools.federation import Federation, keep_stopped
from tools.installation import parts
from tools.polling import eventually

pytestmark = pytest.mark.kubernetes

QUERIES = f"/apis/{DOMAIN}/v1/placementqueries"
WEBHOOKS = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations/mcs-elected-pods"
RBAC = "rbac.authorization.k8s.io"
HIDDEN_WORDS = ("payroll", "salaries")
"""The names of another team's namespace and pod, which must not appear in answers about `ml`."""


class Result(NamedTuple):
    code: int
    output: str
    errors: str


def build_binding(user, role, namespace=""):
    kind, _, name = role.partition("/")
    return {
        "apiVersion": f"{RBAC}/v1",
        "kind": "RoleBinding" if namespace else "ClusterRoleBinding",
        "metadata": {"name": user} | ({"namespace": namespace} if namespace else {}),
        "roleRef": {"apiGroup": RBAC, "kind": kind, "name": name},
        "subjects": [{"apiGroup": RBAC, "kind": "User", "name": user}],
    }


def build_role(name, verbs):
    return {
        "apiVersion": f"{RBAC}/v1",
        "kind": "Role",
        "metadata": {"name": name, "namespace": "ml"},
        "rules": [{"apiGroups": [""], "resources": ["pods"], "verbs": verbs}],
    }


def build_query(namespace):
    spec = {"podNamespace": namespace, "command": "pods"}
    metadata = {"name": "query"}
    return {
        "apiVersion": f"{DOMAIN}/v1",
        "kind": "PlacementQuery",
        "metadata": metadata,
        "spec": spec,
    }


def build_job(name, **pod_fields):
    pods = template(restartPolicy="Never", **pod_fields)
    metadata = {"name": name, "namespace": "ml"}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": metadata,
        "spec": {"template": pods},
    }


# If a NATS server happened to run on the default address of the test machine, the plugin would use
# that server instead of the kubeconfig. This wrapper script therefore changes the default to port
# 0, on which no server can listen.
PLUGIN_WITHOUT_DEFAULT_SERVER = f"""#!{sys.executable}
from mcs.__main__ import main
from mcs.app import log_source
log_source.DEFAULT_URL = "nats://127.0.0.1:0"
main()
"""


@contextlib.asynccontextmanager
async def connect(kubeconfig, **impersonation):
    async with open_query_sender(str(kubeconfig), "", **impersonation) as sender:
        yield ScopedQueryClient(sender.send)


async def list_names(client, namespace, at=""):
    listed = await client.pods(PodFilter(namespace=namespace), at)
    return {each.name for each in listed.pods}


async def start_plugin(federation, *arguments, plugins=None):
    """Start `kubectl mcs` as a user who has only the role `view` in `ml`.

    The user's context has the namespace `ml`. kubectl finds the plugin in the folder `plugins`.
    """
    return await asyncio.create_subprocess_exec(
        *(parts.locate("kubernetes")["kubectl"], "mcs", *arguments),
        env={
            "PATH": f"{plugins or federation.folder}{os.pathsep}{os.environ['PATH']}",
            "HOME": str(federation.folder),
            "KUBECONFIG": str(federation.folder / "developer.kubeconfig"),
        },
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
    )


async def run(federation, *arguments, stdin="", plugins=None):
    child = await start_plugin(federation, *arguments, plugins=plugins)
    output, errors = await child.communicate(stdin.encode())
    return Result(child.returncode, output.decode(), errors.decode())


async def prepare(federation):
    await federation.start()
    await federation.add_query_server()
    source = federation.planes["c1"]
    await federation.planes["c2"].add_nodes(1)
    for name in ("ml", "payroll"):
        await opt_in(federation, name)
    await source.apply(
        [
            build_role("list-pods", ["get", "list"]),
            build_role("get-pods", ["get"]),
            build_binding("viewer", "ClusterRole/view", "ml"),
            build_binding("lister", "Role/list-pods", "ml"),
            build_binding("getter", "Role/get-pods", "ml"),
            build_binding("auditor", "ClusterRole/view"),
            pod("salaries", namespace="payroll", cluster="c2", cpu="3"),
            pod("train", namespace="ml", cluster="c2"),
        ]
    )
    await source.api.wait_pod("salaries", "Running", namespace="payroll")
    await source.api.wait_pod("train", "Running", namespace="ml")
    await source.apply([pod("large", namespace="ml", cluster="c2", cpu="2")])
    plugin = federation.folder / "kubectl-mcs"
    plugin.write_text(PLUGIN_WITHOUT_DEFAULT_SERVER)
    plugin.chmod(0o755)
    kubeconfig = json.loads(source.kubeconfig_for_user("viewer").read_text())
    kubeconfig["contexts"][0]["context"]["namespace"] = "ml"
    (federation.folder / "developer.kubeconfig").write_text(json.dumps(kubeconfig))

    async def is_explained():
        async with connect(source.kubeconfig) as client:
            listed = await client.pods(PodFilter(namespace="ml"))
        return any(each.name == "large" and each.reason for each in listed.pods)

    await federation.wait("the scheduler has deferred the large pod", is_explained)


@pytest.fixture(scope="module")
def federation():
    made = Federation("c1", "c2", roles={"c2": "--target"})
    try:
        asyncio.run(prepare(made))
        yield made
    finally:
        made.close()


@pytest.mark.parametrize(
    ("user", "namespace"), [("viewer", "ml"), ("lister", "ml"), ("auditor", "ml"), ("auditor", "")]
)
async def test_users_see_the_pods_that_they_may_list(federation, user, namespace):
    async with connect(federation.planes["c1"].kubeconfig_for_user(user)) as client:
        names = await list_names(client, namespace)

    assert names == {"train", "large"} | (set() if namespace else {"salaries"})


async def test_get_pods_why_and_ask_work_with_only_a_kubeconfig(federation):
    manifest = json.dumps(pod("new", namespace="ml", cluster="c2", cpu="2"))

    pods, why, ask, forbidden = await asyncio.gather(
        run(federation, "get", "pods"),
        run(federation, "why", "pod/large"),
        run(federation, "ask", "-f", "-", stdin=manifest),
        run(federation, "why", "salaries", "-n", "payroll"),
    )

    assert [each.code for each in (pods, why, ask, forbidden)] == [0, 0, 10, 1]
    assert re.search(r"^train +1/1 +Running +0 +c2 ", pods.output, re.MULTILINE)
    assert "Pending" in why.output
    assert "c2" in ask.output
    assert "not allowed to list pods in namespace payroll" in forbidden.errors


async def test_get_claims_lists_only_the_claims_of_the_users_namespace(federation):
    source = federation.planes["c1"]
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "2Gi"}}}
    claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "spec": spec}
    for namespace, name in (("ml", "data"), HIDDEN_WORDS):
        await source.apply([claim | {"metadata": {"name": name, "namespace": namespace}}])

    async def are_reported():
        async with connect(source.kubeconfig) as client:
            return len((await client.claims("")).claims) == 2

    await federation.wait("the agent has reported both claims", are_reported)
    own, forbidden = await asyncio.gather(
        run(federation, "get", "pvc", "--no-headers"),
        run(federation, "get", "pvc", "payroll/salaries"),
    )

    assert own.output.split() == ["data", "New", "<none>", "2Gi", "<none>", "<none>"]
    assert "not allowed to list pods in namespace payroll" in forbidden.errors


@pytest.mark.soak
async def test_the_installed_plugin_accepts_the_flags_of_kubectl(federation):
    source = federation.planes["c1"]
    context = json.loads(source.kubeconfig_for_user("viewer").read_text())["current-context"]
    as_auditor = f"--kubeconfig={source.kubeconfig_for_user('auditor')}"
    as_viewer = ("--kubeconfig", str(source.kubeconfig), "--as=viewer")

    async def list_pods(*arguments):
        return await run(federation, *arguments, plugins=Path(sys.executable).parent)

    names, as_yaml, wide, everything, refused = await asyncio.gather(
        list_pods("--context", context, "-n", "ml", "get", "po", "-oname"),
        list_pods("get", "pod/train", "-n=ml", "-o=yaml", *as_viewer),
        list_pods("get", "pods", "--namespace=payroll", "-o", "wide", as_auditor),
        list_pods("get", "pods", "-A", "-o", "json", as_auditor),
        list_pods("get", "pods", "-A", *as_viewer),
    )

    assert sorted(names.output.split()) == ["pod/large", "pod/train"]
    assert yaml.safe_load(as_yaml.output)["cluster"] == "c2"
    assert re.search(r"^salaries +1/1 +Running +0 +c2 ", wide.output, re.MULTILINE)
    namespaces = {each["namespace"] for each in json.loads(everything.output)["items"]}
    assert namespaces == {"ml", "payroll"}
    assert (refused.code, refused.output) == (1, "")
    assert "not allowed to list pods in all namespaces" in refused.errors


@pytest.mark.soak
async def test_a_pending_job_can_be_watched_and_can_be_queried_after_its_deletion(federation):
    source = federation.planes["c1"]
    watch = await start_plugin(federation, "get", "pods", "--watch")

    async def wait_for_row(pattern):
        async with asyncio.timeout(60):
            async for line in watch.stdout:
                if re.match(pattern, line.decode()):
                    return
        pytest.fail((await watch.stderr.read()).decode())

    try:
        await wait_for_row("train +1/1 +Running")
        await source.apply([build_job("tune", cluster="c2", cpu="2")])
        await wait_for_row(r"tune-\w+ +- +Pending")
        why = await run(federation, "why", "job/tune", "-o", "json")
        (answer,) = json.loads(why.output)
    finally:
        watch.terminate()
        await watch.communicate()
        await source.kubectl("delete", "job/tune", "--namespace=ml", "--cascade=foreground")
    past = ("--at", answer["time"])
    pods_then, why_then = await asyncio.gather(
        run(federation, "get", "pods", "--for", "job/tune", *past),
        run(federation, "why", "job/tune", *past),
    )

    assert answer["answer"]["statuses"] == {"Pending": 1}
    assert re.search(r"^tune-\w+ +- +Pending", pods_then.output, re.MULTILINE)
    assert "Pending" in why_then.output
    assert "cpu" in why_then.output.lower()
    assert not [word for word in HIDDEN_WORDS if word in why.output + why_then.output]


async def test_no_field_of_an_answer_names_another_namespace_or_its_pods(federation):
    async with connect(federation.planes["c1"].kubeconfig_for_user("viewer")) as client:
        answers = [
            await client.pods(PodFilter(namespace="ml")),
            await client.why(PodOrWorkload(namespace="ml", name="large")),
            await client.ask([pod("new", namespace="ml", cpu="2")], namespace="ml"),
        ]
        with pytest.raises(NotInLog) as similar_name:
            await client.why(PodOrWorkload(namespace="ml", name="salarie"))
        with pytest.raises(Forbidden):
            await client.ask([pod("new", namespace="payroll")], namespace="ml")

    text = f"{answers!r} {similar_name.value}"
    assert "large" in text
    assert not [word for word in HIDDEN_WORDS if word in text]


async def test_an_administrator_can_query_as_another_user(federation):
    async with connect(federation.planes["c1"].kubeconfig, as_user="viewer") as client:
        assert "train" in await list_names(client, "ml")
        with pytest.raises(Forbidden, match="in all namespaces"):
            await list_names(client, "")


async def test_a_query_for_a_time_before_the_namespace_was_created_is_refused(federation):
    source = federation.planes["c1"]
    earlier = (await source.api.get("/api/v1/namespaces/ml/pods/train"))["metadata"]
    await source.apply([{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "new"}}])

    async with connect(source.kubeconfig) as client:
        assert await list_names(client, "new") == await list_names(client, "missing") == set()
        await list_names(client, "ml", at=earlier["creationTimestamp"])
        with pytest.raises(NoSuchMoment):
            await list_names(client, "new", at=earlier["creationTimestamp"])


async def test_the_query_webhook_returns_404_unless_the_url_has_its_secret_path(federation):
    configuration = await federation.planes["c1"].api.get(WEBHOOKS)
    for_pods, *_, for_queries = (each["clientConfig"] for each in configuration["webhooks"])
    tls = ssl.create_default_context(cadata=base64.b64decode(for_queries["caBundle"]).decode())
    base = for_queries["url"].rpartition("/")[0]
    secret_for_pods = for_pods["url"].rpartition("/")[2]
    review = {"request": {"uid": "r", "object": build_query("payroll")}}

    async with aiohttp.ClientSession() as session:
        statuses = []
        for url in (base, f"{base}/{secret_for_pods}", for_queries["url"]):
            async with session.post(url, json=review, ssl=tls) as response:
                statuses.append(response.status)

    assert statuses == [404, 404, 200]


async def test_queries_fail_in_a_target_only_cluster_and_discover_a_custom_api_group(federation):
    target = federation.planes["c2"]
    for kubeconfig in (target.kubeconfig, target.kubeconfig_for_user("viewer")):
        async with connect(kubeconfig) as client:
            with pytest.raises(NotReady, match="only a target"):
                await list_names(client, "ml")

    await target.apply(build_placement_query_objects(Keys("mcs.example.org")))

    async def reaches_the_resource():
        async with connect(target.kubeconfig) as client:
            # No webhook handles the custom API group. The error about the missing agent therefore
            # proves that the client found the group and created the query.
            with pytest.raises(Unavailable, match="no mcs agent responded"):
                await list_names(client, "ml")
        return True

    await eventually(reaches_the_resource, ignoring=(NotReady,), what="the new API group")


@pytest.mark.parametrize(
    ("user", "namespace"),
    [
        ("viewer", "payroll"),
        ("viewer", "does-not-exist"),
        ("viewer", ""),
        ("viewer", "*"),
        ("getter", "ml"),
        ("stranger", "ml"),
    ],
)
async def test_the_api_server_refuses_every_unauthorized_query_with_the_same_error(
    federation, user, namespace
):
    api = federation.planes["c1"].api_for_user(user)

    with pytest.raises(ApiError, match=NOT_AUTHORIZED_MESSAGE) as raised:
        await api.create(f"{QUERIES}?dryRun=All", build_query(namespace))
    assert raised.value.status == 403


async def test_the_cel_expressions_of_the_admission_policy_pass_type_checking(federation):
    path = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies/mcs-queries"

    policy = await federation.planes["c1"].api.wait(path, lambda it: "typeChecking" in it["status"])

    assert policy["status"]["typeChecking"] == {}


async def check_that_the_cluster_works(federation, namespace):
    """Check discovery, garbage collection and the deletion of a new namespace."""
    source = federation.planes["c1"]
    await source.kubectl("api-resources")
    await opt_in(federation, namespace, "c1")
    await source.kubectl("run", "ordinary", "--image=busybox", f"--namespace={namespace}")
    config_maps = f"/api/v1/namespaces/{namespace}/configmaps"
    owner = await source.api.create(config_maps, {"metadata": {"name": "owner"}})
    reference = {"apiVersion": "v1", "kind": "ConfigMap", "name": "owner"}
    owners = [reference | {"uid": owner["metadata"]["uid"]}]
    await source.api.create(config_maps, {"metadata": {"name": "owned", "ownerReferences": owners}})
    await source.api.delete(f"{config_maps}/owner")
    await source.api.wait_gone(f"{config_maps}/owned")
    await source.kubectl("delete", "namespace", namespace, "--timeout=60s")


@pytest.mark.parametrize(
    ("component", "message"),
    [
        pytest.param("query-server", "query server is not running", marks=pytest.mark.soak),
        pytest.param("nats", "got no response through NATS", marks=pytest.mark.soak),
        ("agent", "no mcs agent responded"),
    ],
)
async def test_an_outage_of_mcs_fails_queries_but_leaves_the_cluster_working(
    federation, component, message
):
    source = federation.planes["c1"]
    processes = federation.extra | {"nats": federation.nats, "agent": federation.agents["c1"]}

    async with keep_stopped(processes[component]):
        result = await run(federation, "get", "pods")

        assert (result.code, result.output) == (3, "")
        assert message in " ".join(result.errors.split())
        assert "administrator" in result.errors
        for client in (source.api_for_user("viewer"), source.api):
            with pytest.raises(ApiError, match="cannot be stored"):
                await client.create(QUERIES, build_query("ml"))
        assert await source.api.items(QUERIES) == []
        await check_that_the_cluster_works(federation, f"without-{component}")

    async with connect(source.kubeconfig_for_user("viewer")) as client:
        await eventually(lambda: list_names(client, "ml"), ignoring=(Unavailable,), what="answers")
