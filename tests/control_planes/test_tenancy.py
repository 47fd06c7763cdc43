"""A target creates namespaces for a source, and limits the source, as its TenancyPolicy says.

All tests share one federation and one policy. c1 is the source, and c2 is the target.
"""

import asyncio
import copy
import json
import re

import msgspec
import pytest

from mcs.admission.namespace_policies import NAMESPACE_POLICY_NAMES
from mcs.kubernetes.objects.tenancy import (
    CREATED_FOR_LABEL,
    NamespaceTemplate,
    build_namespace_manifest,
    build_template_objects,
)
from tests.attacks.conftest import refused
from tests.control_planes.pods import DOMAIN, condition, path, plain, pod, template
from tests.control_planes.tenancy_policies import NAMESPACES, build_policy
from tests.docs.pages import read_page
from tools.cluster.api import ApiError
from tools.federation import Federation
from tools.polling import WaitTimeout, retry

pytestmark = pytest.mark.kubernetes

AGENT = "system:serviceaccount:mcs-system:mcs-agent"
POLICIES = f"/apis/{DOMAIN}/v1/tenancypolicies"
GPU = "example.com/gpu"
DNS = {"ports": [{"port": 53, "protocol": "UDP"}, {"port": 53}], "to": [{"namespaceSelector": {}}]}
TEMPLATE = {
    "patterns": ["ci-*", "*-review"],
    "labels": {"team": "ci"},
    "quota": {"pods": 20, "requests.cpu": "8000m"},
    "limitRange": {"defaultRequest": {"cpu": "0.1"}, "max": {"memory": "1024Mi"}},
    "networkPolicy": {"policyTypes": ["Ingress", "Egress"], "ingress": [], "egress": [DNS]},
    "priorityClasses": ["batch"],
    "allowExec": True,
}
SOURCES = {
    "c1": {"namespaces": TEMPLATE, "limits": {GPU: 3}, "nodePools": ["small"]},
    "ALL": {"namespaces": {"patterns": ["guest-*"]}},
}
POOLS = ("small=1xexample.com/small,4cpu,16Gi,max=1", "large=1xexample.com/large,4cpu,16Gi,max=1")


@pytest.fixture(scope="module")
def federation():
    federation = Federation("c1", "c2", roles={"c1": "--source", "c2": "--target"})

    async def start():
        await federation.start()
        agent, target = federation.agents["c2"], federation.planes["c2"]
        agent.stop()
        agent.command += [part for pool in POOLS for part in ("--pool", pool)]
        await asyncio.gather(agent.start(), target.add_nodes(2, extended={GPU: "8"}))
        for plane in federation.planes.values():
            for name in "batch", "urgent":
                await plane.kubectl("create", "priorityclass", name, "--value=10")
        thief = await target.api_for("mcs-system/mcs-agent")
        guest = build_namespace_manifest("guest-0", "c9", NamespaceTemplate())
        with pytest.raises(ApiError, match="mcs-agent-templates"):
            await thief.create(NAMESPACES, guest)
        await target.apply(build_policy(SOURCES))
        # The API server needs up to 30 seconds to discover the new kind of a policy's parameter.
        await retry(
            lambda: thief.create(f"{NAMESPACES}?dryRun=All", guest),
            ignoring=lambda error: "failed to find" in str(error) or "params" in str(error),
            timeout_s=90,
        )

    try:
        asyncio.run(start())
        yield federation
    finally:
        federation.close()


@pytest.fixture
def thief(federation):
    return asyncio.run(federation.planes["c2"].api_for("mcs-system/mcs-agent"))


async def create_in_source(federation, namespace, *objects):
    source = federation.planes["c1"]
    metadata = {"name": namespace, "labels": {"multicluster-scheduler": "enabled"}}
    await source.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})
    await source.api.wait(f"{NAMESPACES}/{namespace}/serviceaccounts/default", lambda _: True)
    await source.apply(objects)


async def wait_for_message(federation, namespace, name, text):
    await federation.planes["c1"].api.wait(
        path(namespace, name), lambda found: text in str(found["status"].get("conditions"))
    )


async def run_jobs_in_new_namespaces(federation, names, timeout_s):
    async def run(name):
        job = {
            "apiVersion": "batch/v1",
            "kind": "Job",
            "metadata": {"name": "job", "namespace": name},
            "spec": {"template": template(run_for="1s", restartPolicy="Never")},
        }
        await create_in_source(federation, name, job)

    async def count_completed():
        jobs = await federation.planes["c1"].api.items("/apis/batch/v1/jobs")
        return sum(
            bool(condition(job, "Complete"))
            for job in jobs
            if job["metadata"]["namespace"] in names
        )

    for name in names:
        await run(name)

    async def are_completed():
        return await count_completed() == len(names)

    try:
        await federation.wait("all Jobs", are_completed, timeout_s)
    except WaitTimeout as error:
        error.add_note((await federation.mcs("log"))[-4000:])
        raise
    events = await federation.events()
    rejected = [each for each in events if "delegate.rejected" in str(each)]
    assert [each for each in rejected if any(f"'{name}'" in str(each) for name in names)] == []


async def test_a_job_runs_in_a_new_namespace_that_has_everything_from_the_template(federation):
    await run_jobs_in_new_namespaces(federation, ["ci-first"], 60)

    target = federation.planes["c2"]
    labels = (await target.api.get(f"{NAMESPACES}/ci-first"))["metadata"]["labels"]
    assert labels["pod-security.kubernetes.io/enforce"] == "baseline"
    assert (labels["team"], labels["from.multicluster-scheduler/c1"]) == ("ci", "enabled")
    kinds = "resourcequotas,limitranges,networkpolicies,rolebindings"
    listed = await target.kubectl("get", kinds, "-n", "ci-first", "-l", CREATED_FOR_LABEL, "-oname")
    assert [line.partition("/")[2] for line in listed.split()] == [*["mcs"] * 3, "mcs-agent-exec"]


@pytest.mark.soak
async def test_fifty_new_namespaces_run_a_job_each(federation):
    await run_jobs_in_new_namespaces(federation, [f"ci-n{number}" for number in range(50)], 200)


async def test_taken_reserved_and_unmatched_names_and_other_classes_are_refused(federation):
    target = federation.planes["c2"]
    await target.kubectl("create", "namespace", "ci-taken")
    reasons = {
        "ci-taken": "mcs never opens an existing namespace",
        "ci-system": "the name ci-system is reserved",
        "other": "namespace not enabled",
        "ci-class": "does not allow the PriorityClass urgent",
    }
    for name in reasons:
        spec = {"priorityClassName": "urgent"} if name == "ci-class" else {}
        await create_in_source(federation, name, pod("a", namespace=name, **spec))

    for name, reason in reasons.items():
        await wait_for_message(federation, name, "a", reason)

    assert reasons["ci-taken"] in " ".join((await federation.mcs("why", "ci-taken/a")).split())
    existing = {each["metadata"]["name"]: each for each in await target.api.items(NAMESPACES)}
    assert existing.keys() & reasons.keys() == {"ci-taken"}
    assert list(existing["ci-taken"]["metadata"]["labels"]) == ["kubernetes.io/metadata.name"]


async def test_a_limit_counts_the_pods_of_a_source_in_all_namespaces(federation):
    source, two = federation.planes["c1"], {"resources": {"limits": {GPU: "2"}}}
    await create_in_source(federation, "ci-one", pod("a", namespace="ci-one", container=two))
    await source.api.wait_pod("a", "Running", namespace="ci-one")

    await source.apply(pod("limited", namespace="default", container=two))

    await wait_for_message(federation, "default", "limited", f"over the {GPU} limit")
    await source.api.delete(path("ci-one", "a"))
    await source.api.wait_pod("limited", "Running")


async def test_only_an_open_pool_gets_a_pending_delegate_and_that_avoids_closed_pools(federation):
    source, target = federation.planes["c1"], federation.planes["c2"]
    for name in "small", "large":
        container = {"resources": {"limits": {f"example.com/{name}": "1"}}}
        await source.apply(pod(name, namespace="default", container=container))

    delegate = await target.api.wait(path("default", "c1-default-small"), lambda _: True)

    assert "'key': 'agentpool', 'operator': 'NotIn', 'values': ['large']" in str(delegate["spec"])
    await wait_for_message(federation, "default", "large", "not enough example.com/large")
    why = " ".join((await federation.mcs("why", "default/large")).split())
    assert "c2 does not let c1 scale up the node pool large" in why


def edit(manifest, *keys, value):
    """Return a copy of a manifest with one value replaced."""
    parent = changed = copy.deepcopy(manifest)
    for key in keys[:-1]:
        parent = parent[key]
    parent[keys[-1]] = value
    return changed


async def test_an_agents_token_creates_only_namespaces_that_the_template_describes(thief):
    dry, own = f"{NAMESPACES}?dryRun=All", NamespaceTemplate(labels={"team": "ci"})
    valid = build_namespace_manifest("ci-x", "c1", own)
    await thief.create(dry, valid)

    for manifest in (
        {"metadata": {"name": "ci-x"}},
        *(
            build_namespace_manifest(name, "c1", own)
            for name in ("xci-x", "kube-review", "guest-1")
        ),
        build_namespace_manifest("ci-x", "c9", own),
        build_namespace_manifest("guest-1", "ALL", NamespaceTemplate()),
        build_namespace_manifest("ci-x", "c1", NamespaceTemplate()),
        edit(valid, "metadata", "labels", "pod-security.kubernetes.io/enforce", value="privileged"),
        edit(valid, "metadata", "labels", "from.multicluster-scheduler/ALL", value="enabled"),
        edit(valid, "metadata", "annotations", value={"a": "b"}),
        edit(valid, "metadata", "finalizers", value=["example.com/keep"]),
    ):
        assert "agent of mcs" in await refused(thief.create(dry, manifest)), manifest
    await refused(thief.merge(f"{NAMESPACES}/default", valid))
    assert "agent of mcs" in await refused(thief.delete(f"{NAMESPACES}/kube-node-lease?dryRun=All"))


async def test_an_agents_token_cannot_skip_or_weaken_the_objects_of_a_template(federation, thief):
    name, target = "ci-stolen", federation.planes["c2"]
    policy = await target.api.get(f"{POLICIES}/default")
    own = msgspec.convert(policy["spec"]["sources"]["c1"]["namespaces"], NamespaceTemplate)
    await thief.create(NAMESPACES, build_namespace_manifest(name, "c1", own))
    await thief.create(NAMESPACES, build_namespace_manifest("guest-2", "c9", NamespaceTemplate()))
    await target.api.wait(f"{NAMESPACES}/{name}/serviceaccounts/default", lambda _: True)
    delegate = plain("x", name)
    delegate["metadata"]["labels"] = {f"{DOMAIN}/proxy-uid": "u"}
    dry = f"{path(name)}?dryRun=All"
    with pytest.raises(ApiError, match="mcs-agent-template-quota"):
        await thief.create(dry, delegate)
    weakened = {
        "NetworkPolicy": (("spec", "egress"), [{}]),
        "LimitRange": (("spec", "limits", 0, "max", "memory"), "1Ti"),
        "RoleBinding": (("subjects", 0, "name"), "mallory"),
        "ResourceQuota": (("spec", "hard", "pods"), "21"),
    }

    for kind, manifest in build_template_objects("c1", own, AGENT):
        keys, value = weakened[kind.name]
        for namespace, body in (
            (name, edit(manifest, *keys, value=value)),
            (name, edit(manifest, "metadata", "labels", value={})),
            ("guest-2", manifest),
            ("default", manifest),
        ):
            assert "agent of mcs" in await refused(thief.create(kind.path(namespace), body)), body
        await thief.create(kind.path(name), manifest)

    await retry(
        lambda: thief.create(dry, delegate), ignoring=lambda e: "quota" in str(e), timeout_s=60
    )
    urgent = edit(delegate, "spec", "priorityClassName", value="urgent")
    assert "PriorityClasses" in await refused(thief.create(dry, urgent))
    await refused(thief.delete(f"{NAMESPACES}/{name}/resourcequotas/mcs"))


@pytest.mark.parametrize(
    ("policy", "message"),
    [
        (build_policy({}, "other"), "must be named default"),
        (build_policy({"C1": {}}), "name of a cluster"),
        (build_policy({"c1": {"limits": {"gpu": 1}}}), "nvidia.com/gpu"),
        (build_policy({"c1": {"limits": {"requests.nvidia.com/gpu": 1}}}), "without the prefix"),
        (build_policy({"c1": {"limits": {"memory": "1GB"}}}), "limits.memory"),
        (build_policy({"c1": {"limits": {"pods": -1}}}), "limits.pods"),
        (build_policy({"c1": {"namespaces": {"patterns": ["kube-*"]}}}), "reserved"),
        (build_policy({"c1": {"namespaces": {"patterns": ["ci-.*"]}}}), "patterns"),
        (build_policy({"c1": {"namespaces": TEMPLATE | {"deleteAfter": "1M"}}}), "deleteAfter"),
    ],
)
async def test_the_api_server_refuses_an_invalid_policy(federation, policy, message):
    with pytest.raises(ApiError, match=message):
        await federation.planes["c2"].api.create(f"{POLICIES}?dryRun=All", policy)


@pytest.mark.parametrize("duration", ["7d", "1.5h", "1h30m"])
async def test_the_api_server_accepts_durations_with_units(federation, duration):
    policy = build_policy({"c1": {"namespaces": TEMPLATE | {"deleteAfter": duration}}})
    await federation.planes["c2"].kubectl(
        "apply", "--dry-run=server", "-f", "-", stdin=json.dumps(policy)
    )


async def test_the_api_server_accepts_the_policies_of_the_manual(federation):
    page = read_page("administration/multi-tenancy.md")
    policies = re.findall(r"```yaml\n(.*?)```", page, re.DOTALL)
    assert policies

    for text in policies:
        await federation.planes["c2"].kubectl("apply", "--dry-run=server", "-f", "-", stdin=text)


async def test_the_admission_policies_of_the_templates_have_no_type_errors(federation):
    for name in NAMESPACE_POLICY_NAMES:
        policy = await federation.planes["c2"].api.wait(
            f"/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies/{name}",
            lambda found: found.get("status", {}).get("observedGeneration"),
        )
        assert policy["status"].get("typeChecking", {}).get("expressionWarnings") is None


@pytest.mark.soak
async def test_an_unused_namespace_is_deleted_and_other_users_need_no_policy(federation, thief):
    target = federation.planes["c2"]
    await thief.create(NAMESPACES, build_namespace_manifest("guest-3", "c9", NamespaceTemplate()))

    brief = {"spec": {"sources": {"ALL": {"namespaces": {"deleteAfter": "1s"}}}}}
    await target.api.merge(f"{POLICIES}/default", brief)

    await target.api.wait_gone(f"{NAMESPACES}/guest-3", 90)
    await target.api.delete(f"{POLICIES}/default")
    await target.kubectl("create", "namespace", "unrelated")
    await target.kubectl("create", "quota", "own", "--hard=pods=1", "-n", "unrelated")
