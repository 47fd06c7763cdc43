"""The NetworkPolicies that the relay needs in order to reach the open Services."""

from mcs.install.checks.collectors.relay_access import find_missing_relay_policies
from mcs.kubernetes.kinds import NETWORK_POLICIES, PODS
from mcs.testing.api_server.cluster import MemoryCluster
from tests.support.clocks import HandClock
from tests.support.service_objects import OPEN_TO_C2, create_service

LABELS = {"default": {}, "mcs-system": {"kubernetes.io/metadata.name": "mcs-system"}}


async def test_an_isolated_open_service_is_reported_until_the_suggested_policy_exists():
    cluster = MemoryCluster("c1", HandClock())
    ports = [{"port": 80, "targetPort": "sql"}]
    for name, labels in (("db", OPEN_TO_C2), ("closed", {}), ("unprotected", OPEN_TO_C2)):
        await create_service(cluster, name, metadata={"labels": labels}, ports=ports)
        container = {"name": "a", "image": "a", "ports": [{"name": "sql", "containerPort": 5432}]}
        metadata = {"name": name, "labels": {"app": name}}
        pod = {"metadata": metadata, "spec": {"containers": [container]}}
        await cluster.create(PODS, pod, namespace="default")
        if name != "unprotected":
            rule = {"from": [{"podSelector": {}}]}
            spec = {"podSelector": {"matchLabels": {"app": name}}, "ingress": [rule]}
            policy = {"metadata": {"name": name}, "spec": spec}
            await cluster.create(NETWORK_POLICIES, policy, namespace="default")

    missing = await find_missing_relay_policies(cluster, LABELS, "mcs-system")

    assert list(missing) == [("default", "db")]
    assert missing["default", "db"]["spec"]["ingress"][0]["ports"] == [{"port": 5432}]
    await cluster.create(NETWORK_POLICIES, missing["default", "db"], namespace="default")
    assert await find_missing_relay_policies(cluster, LABELS, "mcs-system") == {}
