"""Users who have only a kubeconfig query mcs through the API server of their cluster.

Pods are created in c1 and run in c2, which is only a target. The tests share one federation, and
the last test kills its agent.
"""

import asyncio
import json
import os
import sys
from typing import NamedTuple

import pytest

from mcs.kubernetes.admission.placement_queries import NOT_AUTHORIZED_MESSAGE
from tests.control_planes.conftest import opt_in
from tests.control_planes.pods import DOMAIN, pod
from tools.cluster.api import ApiError
from tools.federation import Federation

pytestmark = pytest.mark.kubernetes

QUERIES = f"/apis/{DOMAIN}/v1/placementqueries"
RBAC = "rbac.authorization.k8s.io"
HIDDEN_WORDS = ("payroll", "salaries")
"""The namespace of another team, and the name of its pods."""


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


# A NATS server on the default address would be preferred to the kubeconfig, and no server can
# listen on port 0.
MCS_WITHOUT_DEFAULT_SERVER = """
from mcs import cli
from mcs.app import log_source
log_source.DEFAULT_URL = "nats://127.0.0.1:0"
cli.main()
"""


async def run(federation, user, *arguments, cluster="c1", stdin=""):
    """Run mcs without NATS credentials, in a context whose namespace is `ml`."""
    plane = federation.planes[cluster]
    kubeconfig = plane.kubeconfig if user == "admin" else plane.kubeconfig_for_user(user)
    content = json.loads(kubeconfig.read_text())
    content["contexts"][0]["context"]["namespace"] = "ml"
    file = federation.folder / f"{cluster}-{user}.kubeconfig"
    if not file.exists():
        file.write_text(json.dumps(content))
    child = await asyncio.create_subprocess_exec(
        *(sys.executable, "-c", MCS_WITHOUT_DEFAULT_SERVER, *arguments),
        env={"PATH": os.environ["PATH"], "HOME": str(federation.folder), "KUBECONFIG": str(file)},
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
    )
    output, errors = await child.communicate(stdin.encode())
    return Result(child.returncode, output.decode(), errors.decode())


async def prepare(federation):
    await federation.start()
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
async def test_the_agent_responds_to_users_who_may_list_the_pods(federation, user, namespace):
    api = federation.planes["c1"].api_for_user(user)

    assert (await api.create(f"{QUERIES}?dryRun=All", build_query(namespace)))["status"]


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
async def test_the_api_server_refuses_all_other_queries_alike(federation, user, namespace):
    api = federation.planes["c1"].api_for_user(user)

    with pytest.raises(ApiError, match=NOT_AUTHORIZED_MESSAGE) as raised:
        await api.create(f"{QUERIES}?dryRun=All", build_query(namespace))
    assert raised.value.status == 403


async def test_the_expressions_of_the_policy_match_the_schema(federation):
    path = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies/mcs-queries"

    policy = await federation.planes["c1"].api.wait(path, lambda it: "typeChecking" in it["status"])

    assert policy["status"]["typeChecking"] == {}


async def test_without_an_agent_queries_fail_and_the_cluster_keeps_working(federation):
    source = federation.planes["c1"]
    api = source.api_for_user("viewer")
    federation.agents["c1"].kill()

    query = await api.create(f"{QUERIES}?dryRun=All", build_query("ml"))

    assert "status" not in query
    for client in (api, source.api):
        with pytest.raises(ApiError, match="cannot be stored"):
            await client.create(QUERIES, build_query("ml"))
    await source.kubectl("api-resources")
    await opt_in(federation, "temporary", "c1")
    await source.kubectl("run", "ordinary", "--image=busybox", "--namespace=temporary")
    await source.kubectl("delete", "namespace", "temporary", "--timeout=60s")
