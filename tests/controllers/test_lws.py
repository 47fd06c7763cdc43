"""A real LeaderWorkerSet in one cluster, whose workers find their leader in another one."""

import asyncio

import pytest

from tests.containers.python import with_python
from tests.control_planes.pods import ELECT
from tests.controllers.relayed import list_groups, wait_for
from tools.third_party.lws import LeaderWorkerSet

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.needs("containerd", "coredns", "helm"),
    pytest.mark.needs("lws"),
]
SETS = "/apis/leaderworkerset.x-k8s.io/v1/namespaces/default/leaderworkersets"

# Each pod opens the port of its readiness probe only after it has reached the leader by name.
MEMBER = """
import os, socket, time
while os.environ["LWS_WORKER_INDEX"] != "0":
    try:
        socket.create_connection((os.environ["LWS_LEADER_ADDRESS"], 8000), 2).close()
        break
    except OSError:
        time.sleep(1)
server = socket.create_server(("", 8000))
while True:
    server.accept()[0].close()
"""


def build_set(name, startup_policy):
    main = {
        "name": "main",
        "image": "python",
        "command": ["python", "-c", MEMBER],
        "readinessProbe": {"tcpSocket": {"port": 8000}, "periodSeconds": 1},
    }
    spec = with_python({"containers": [main], "terminationGracePeriodSeconds": 1})
    template = {"metadata": {"annotations": {ELECT: ""}}, "spec": spec}
    return {
        "apiVersion": "leaderworkerset.x-k8s.io/v1",
        "kind": "LeaderWorkerSet",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {
            "startupPolicy": startup_policy,
            "leaderWorkerTemplate": {"size": 2, "workerTemplate": template},
        },
    }


async def test_a_replica_becomes_ready_in_another_cluster_with_each_startup_policy(relayed):
    source, policies = relayed.planes["source"], {"a": "LeaderCreated", "b": "LeaderReady"}

    def is_ready(found):
        return found.get("status", {}).get("readyReplicas")

    async with LeaderWorkerSet(source):
        await source.apply([build_set(name, policy) for name, policy in policies.items()])
        await asyncio.gather(*(wait_for(relayed, f"{SETS}/{name}", is_ready) for name in policies))
        await source.kubectl("delete", "leaderworkersets", *policies)

    groups = await list_groups(relayed)
    assert groups["LeaderWorkerSet/a/0"].keys() == {"a-0", "a-0-1"}
    assert groups["LeaderWorkerSet/b/0"].keys() == {"b-0", "b-0-1"}
