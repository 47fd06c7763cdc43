"""Later versions understand what released versions wrote into clusters and folders.

`objects-<commit>.json` holds the objects of one running pod, and what that version's agents
reported about it. If the reports differed, an upgrade would change every running pod.
"""

import json
from pathlib import Path

import msgspec
import pytest
from cryptography import x509

from mcs.adapters.certificates import get_alternative_names, is_issued_by
from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.adapters.process.clock import SystemClock
from mcs.agent.leader_election import LeaderElector
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.deployment.nats_server import DEFAULT_MEMBER_NAME
from mcs.kubernetes.kinds import LEASES, NAMESPACES, ManagedMetadata, Pod
from mcs.kubernetes.objects import copies
from mcs.kubernetes.observations import observe_delegate, observe_proxy
from mcs.kubernetes.pods.delegate_sets import DelegateSet, get_delegate_set_kind
from mcs.kubernetes.pods.pod_decoding import decode_pod
from mcs.names import Keys
from mcs.ports import Stream
from mcs.settings import LeaseSettings
from mcs.testing.api_server.cluster import MemoryCluster

KEYS = Keys()
RECORDED = sorted(Path(__file__).parent.glob("objects-*.json"))

every = pytest.mark.parametrize("path", RECORDED, ids=lambda path: path.stem)


def objects(path):
    return json.loads(path.read_text())["objects"]


def pod(manifest) -> Pod:
    return decode_pod(json.dumps(manifest).encode())


def told(event):
    return json.loads(msgspec.json.encode(event))


@every
def test_pods_from_an_earlier_mcs_version_produce_the_same_observations_as_in_that_version(path):
    found, (proxy, delegate) = objects(path), json.loads(path.read_text())["events"]

    assert told(observe_proxy(pod(found["proxy"]), KEYS)) == proxy
    assert told(observe_delegate(pod(found["delegate"]), delegate["placement"], KEYS)) == delegate
    assert found["delegate"]["metadata"]["annotations"][KEYS.key("updated")] == proxy["digest"]


@every
def test_copies_and_delegate_sets_of_an_earlier_version_are_recognized(path):
    found = objects(path)
    named = copies.decode_copies_annotation(
        found["delegate"]["metadata"]["annotations"][KEYS.copies_annotation]
    )
    metadata = msgspec.convert(found["copy"]["metadata"], ManagedMetadata)

    assert [(each.kind, each.name) for each in named] == [
        ("ConfigMap", "settings"),
        ("Secret", "token"),
    ]
    assert copies.is_copy(metadata, KEYS, source="cluster1", name="settings")
    assert metadata.name == copies.make_copy_name("cluster1", "settings")
    mine = found["delegate set"]
    assert mine["apiVersion"] == get_delegate_set_kind(KEYS).api
    assert msgspec.convert(mine, DelegateSet).spec.replicas == 0


@every
async def test_an_agent_reads_the_log_positions_from_a_lease_of_an_earlier_version(path):
    cluster, lease = MemoryCluster("cluster1", SystemClock()), objects(path)["lease"]
    del lease["metadata"]["uid"], lease["metadata"]["resourceVersion"]
    lease["spec"]["holderIdentity"] = ""
    await cluster.create(NAMESPACES, {"metadata": {"name": "mcs-system"}})
    await cluster.create(LEASES, lease, namespace="mcs-system")
    elector = LeaderElector(cluster, SystemClock(), KEYS, LeaseSettings(), "next")
    await elector.acquire()

    assert set(elector.known) == set(Stream)
    assert all(each.identity and each.digest and each.position for each in elector.known.values())


FOLDERS = sorted(Path(__file__).parent.glob("credentials-*.json"))


@pytest.mark.parametrize("path", FOLDERS, ids=lambda path: path.stem)
def test_nats_certificates_issued_by_an_earlier_mcs_version_remain_valid(path, tmp_path):
    """The sample has no private keys. A real folder may lack all of them except the CA's."""
    for name, text in json.loads(path.read_text()).items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    folder, c1 = CredentialsFolder(tmp_path), NatsMember(NatsRole.CLUSTER, "c1")
    authority = x509.load_pem_x509_certificate((tmp_path / "ca.crt").read_bytes())
    members = folder.list_members()

    assert set(members) == {
        c1,
        NatsMember(NatsRole.SCHEDULER, DEFAULT_MEMBER_NAME),
        NatsMember(NatsRole.OPERATOR, DEFAULT_MEMBER_NAME),
    }
    assert folder.get_login(c1).url == "tls://127.0.0.1:4222"
    configured = (folder.server / "nats.conf").read_text()
    for certificate in members.values():
        assert is_issued_by(certificate, authority)
        (user,) = get_alternative_names(certificate).get_values_for_type(x509.DNSName)
        assert f'"{user}"' in configured
