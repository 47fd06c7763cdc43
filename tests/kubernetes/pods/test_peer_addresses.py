"""A subdomain or the address of a leader shows which pods belong to one run."""

import msgspec
import pytest

from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.pods.peer_addresses import find_peer_group_name


def find(owner="", script="", *, api="batch/v1", leader=None, **spec):
    kind, _, name = owner.partition("/")
    reference = {"apiVersion": api, "kind": kind, "name": name, "controller": True}
    main = {"command": ["sh", "-c", script], "env": [{"name": "MASTER_ADDR", "value": leader}]}
    spec |= {"containers": [main], "restartPolicy": "Always" if api == "apps/v1" else "Never"}
    metadata = {"namespace": "ml", "ownerReferences": [reference] if owner else []}
    return find_peer_group_name(msgspec.convert({"metadata": metadata, "spec": spec}, Pod), spec)


@pytest.mark.parametrize("api", ["batch/v1", "batch.volcano.sh/v1alpha1"])
@pytest.mark.parametrize("name", ["one", "two"])
def test_each_job_in_a_subdomain_is_a_group(api, name):
    assert find(f"Job/{name}", api=api, subdomain="s", hostname=f"{name}-3") == f"Job/{name}"


@pytest.mark.parametrize("owner", ["", "Job/server"])
def test_pods_whose_hostnames_a_user_chose_share_their_subdomain(owner):
    assert find(owner, subdomain="s", hostname="server") == "Subdomain/s"


def test_a_job_joins_the_indexed_job_that_runs_its_leader():
    assert find("Job/more", subdomain="s", leader="one-0.s.ml.svc.cluster.local") == "Job/one"


def test_the_address_of_a_leader_joins_jobs_and_bare_pods_but_stays_out_of_the_log():
    (name,) = {
        find(leader="localhost", hostname="chief", subdomain="s"),
        find("Job/a", leader="chief.s"),
        find("Job/b", "torchrun --master-addr chief.s.ml.svc train.py"),
        find("Job/c", "export JAX_COORDINATOR_ADDRESS='chief.s:1234'"),
    }

    assert name.startswith("Leader/")
    assert "chief" not in name
    assert find(leader="other.s", subdomain="s") != name


def test_a_shared_rendezvous_server_does_not_join_jobs():
    assert find("Job/one", "torchrun --rdzv_endpoint=etcd:2379") == "Job/one"


@pytest.mark.parametrize(
    "script",
    [
        "",
        "MASTER_ADDR=127.0.0.1 train",
        "torchrun --rdzv-endpoint=localhost:0",
        "torchrun --master_addr=$(hostname)",
        "torchrun --master_addr=sweep-$INDEX",
        "REDIS_MASTER_ADDR=redis work --redis-master-addr=redis",
    ],
)
def test_independent_pods_have_no_peers(script):
    assert not find("Job/sweep", script, hostname="sweep-1")


@pytest.mark.parametrize(
    ("owner", "leader", "is_group"),
    [
        ("StatefulSet/db", None, False),
        ("StatefulSet/db", "primary", False),
        ("ReplicaSet/db", "db-0.s", False),
        ("StatefulSet/db", "db-0.s", True),
    ],
)
def test_servers_are_a_group_if_their_first_replica_is_their_leader(owner, leader, is_group):
    assert find(owner, api="apps/v1", subdomain="s", leader=leader) == (owner if is_group else "")


@pytest.mark.parametrize(
    ("subdomain", "script", "is_group"),
    [
        ("db", "etcd --initial-cluster=a=http://db-0.db:2380,b=http://db-1.db:2380", True),
        ("db", "kafka --voters 0@db-0.db.ml.svc.cluster.local:9093", True),
        ("db", "minio server http://db-{0...3}.db/data", True),
        ("peers", "serve --advertise $(POD_NAME).peers", True),
        ("peers", "for i in 0 1; do join db-$i.peers; done", True),
        ("db-headless", "search -Ediscovery.seed_hosts=db-headless", True),
        ("nginx", "nginx -c /etc/nginx/nginx.conf", False),
        ("db", "java org.db.Main --primary other-db-0.db-headless", False),
        ("db", "sqlite3 /data/$(POD_NAME).db", False),
        ("db-headless", "work --config /etc/db-headless/main.conf", False),
    ],
)
def test_the_replicas_of_a_statefulset_are_a_group_if_they_name_each_other(
    subdomain, script, is_group
):
    name = find("StatefulSet/db", script, api="apps/v1", subdomain=subdomain)

    assert name == ("StatefulSet/db" if is_group else "")
