"""The life of a remote volume, with local-path-provisioner and no route between the clusters."""

import pytest

from tests.containers.python import with_python
from tests.containers.volumes import (
    CLAIM_SPEC,
    CLAIMS,
    LIMIT_S,
    REMOTE_NODE,
    build_pod,
    list_disks,
    run_pod,
    start_clusters,
    wait_for_cleanup,
    wait_for_phase,
)
from tests.control_planes.pods import condition, path, template
from tools.installation import postgresql
from tools.polling import eventually

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.needs("containerd", "local-path-provisioner", "postgresql"),
]

START_POSTGRESQL = """
test -d /data/db || initdb -D /data/db -U app -A trust --no-sync
exec postgres -D /data/db -k /tmp
"""
CHECKSUM = "select count(*), md5(string_agg(value, '' order by value)) from orders"


@pytest.fixture(scope="module")
def federation():
    with start_clusters() as started:
        yield started


def build_database():
    container = {
        "command": ["sh", "-ec", START_POSTGRESQL],
        "readinessProbe": {
            "exec": {"command": ["pg_isready", "-h", "/tmp", "-U", "app", "-d", "postgres"]},
            "periodSeconds": 1,
            "timeoutSeconds": 10,
        },
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    }
    pod = template(container=container, securityContext={"runAsUser": 65534})
    pod["spec"] = with_python(pod["spec"], str(postgresql.locate()), *postgresql.SHARED_FOLDERS)
    spec = {
        "selector": {"matchLabels": pod["metadata"]["labels"]},
        "template": pod,
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": CLAIM_SPEC}],
        "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"},
    }
    return {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": "db"},
        "spec": spec,
    }


async def query(federation, statement):
    """Wait until the database is ready in the target, and return the result of a statement."""
    source, target = federation.planes.values()
    pod = await source.api.wait(
        path("default", "db-0"),
        lambda pod: condition(pod, "Ready").get("status") == "True",
        LIMIT_S,
    )
    assert pod["spec"]["nodeName"] == REMOTE_NODE
    psql = ("psql", "-At", "-h", "/tmp", "-U", "app", "-d", "postgres", "-c", statement)
    return await target.kubectl("exec", "source-default-db-0", "--", *psql)


async def test_postgresql_keeps_its_remote_data_until_its_stateful_set_is_deleted(federation):
    source = federation.planes["source"]
    # The source is full only at first, so nothing but the volume keeps later pods in the target.
    await source.kubectl("cordon", "source-node")
    await source.apply(build_database())
    rows = "select random()::text as value from generate_series(1, 1000)"
    await query(federation, f"create table orders as {rows}")
    checksum = await query(federation, CHECKSUM)
    assert checksum.startswith("1000|")
    await source.kubectl("uncordon", "source-node")

    claim = await wait_for_phase(source, f"{CLAIMS}/data-db-0", "Bound")
    assert claim["status"]["capacity"] == {"storage": "1Gi"}
    assert claim["spec"]["storageClassName"] == "disk-source"
    await eventually(
        lambda: source.kubectl("describe", "pvc/data-db-0"),
        accept=lambda text: "ProvisioningSucceeded" in text,
        interval_s=1,
    )

    await source.kubectl("delete", "pod/db-0")
    assert await query(federation, CHECKSUM) == checksum

    plain = build_pod("backup", "data-db-0", "cat /data/db/PG_VERSION", cluster=None)
    assert await run_pod(source, plain) == postgresql.locate().name
    assert [cluster for cluster, _ in list_disks(federation, claim)] == ["target"]

    await source.kubectl("delete", "statefulset/db")
    await wait_for_cleanup(federation, claim)
    assert await source.api.items(CLAIMS) == []
