"""`mcs check` names the lent ServiceAccounts whose permissions reach beyond their namespace."""

import msgspec
import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.events.object_values import Consent
from mcs.events.observations import ObjectObserved
from mcs.install.checks.collectors.lent_accounts import (
    BINDING_KINDS,
    find_far_reaching_lent_accounts,
)
from mcs.kubernetes.kinds import SERVICE_ACCOUNTS
from mcs.testing.api_server.cluster import MemoryCluster
from tests.support.installation_facts import joined, problems

TO_C2 = "to.multicluster-scheduler/c2"
RUNNER = {"kind": "ServiceAccount", "name": "runner", "namespace": "default"}


async def find(subject, namespace="", *, account_labels=None, namespace_labels=None):
    cluster = MemoryCluster("c1", SystemClock())
    account = {"metadata": {"name": "runner", "labels": account_labels or {}}}
    await cluster.create(SERVICE_ACCOUNTS, account, namespace="default")
    binding = {"metadata": {"name": "b"}, "subjects": [subject]}
    await cluster.create(BINDING_KINDS[bool(namespace)], binding, namespace=namespace)
    return await find_far_reaching_lent_accounts(cluster, {"default": namespace_labels or {}})


@pytest.mark.parametrize(
    ("subject", "namespace", "expected"),
    [
        (RUNNER, "", "ClusterRoleBinding b"),
        (RUNNER, "kube-system", "RoleBinding kube-system/b"),
        (RUNNER, "default", None),
        ({**RUNNER, "name": "other"}, "", None),
        ({"kind": "Group", "name": "system:serviceaccounts:default"}, "", "ClusterRoleBinding b"),
        (
            {"kind": "User", "name": "system:serviceaccount:default:runner"},
            "",
            "ClusterRoleBinding b",
        ),
    ],
)
async def test_only_bindings_outside_the_accounts_namespace_count(subject, namespace, expected):
    found = await find(subject, namespace, account_labels={TO_C2: "enabled"})

    assert found == ({("default", "runner"): (expected,)} if expected else {})


async def test_only_lent_accounts_count():
    assert await find(RUNNER, namespace_labels={TO_C2: "all"})
    assert not await find(RUNNER, namespace_labels={TO_C2: "services"})


def test_the_check_names_the_account_and_its_bindings():
    found = problems(joined(), lent_account_bindings={("ml", "runner"): ("ClusterRoleBinding b",)})

    assert "ml/runner" in found["lent-accounts"].text
    assert "ClusterRoleBinding b" in found["lent-accounts"].text


def test_a_namespace_that_lends_its_accounts_needs_no_objects_of_argo_in_the_target():
    world = joined()
    assert "argo" in problems(world, workflows=frozenset({"default"}))

    value = msgspec.json.encode(Consent(services=("c1",), identity=("c1",))).decode()
    world.capacity("c2", ObjectObserved(kind="Consent", name="default", value=value))

    assert "argo" not in problems(world, workflows=frozenset({"default"}))
