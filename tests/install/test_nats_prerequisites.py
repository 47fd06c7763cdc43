"""`mcs install` adapts NATS to the platform, or says at once what the cluster lacks."""

from unittest.mock import Mock

import msgspec
import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.errors import NotReady
from mcs.install.nats_prerequisites import check_nats_load_balancer, check_nats_storage
from mcs.install.nats_rollout import plan_nats_objects
from mcs.install.sites import InstallationSite
from mcs.kubernetes.kinds import STORAGE_CLASSES, Kind, MetadataOnlyObject, Node
from mcs.kubernetes.objects.service_address import find_node_port_address
from mcs.kubernetes.platforms import Platform
from mcs.testing.api_server.cluster import MemoryCluster

AWS = "service.beta.kubernetes.io/aws-load-balancer-"


def build_site(platform=Platform.EKS):
    return InstallationSite("c1", "c1", MemoryCluster("c1", SystemClock()), platform=platform)


async def create(site, api, kind, plural, name, **fields):
    manifest = {"apiVersion": api, "kind": kind, "metadata": {"name": name}, **fields}
    await site.api.create(
        Kind(MetadataOnlyObject, kind, plural, api=api, namespaced=False), manifest
    )


async def test_a_stock_eks_cluster_needs_a_driver_and_a_default_storage_class():
    site, api = build_site(), STORAGE_CLASSES.api
    await create(
        site, api, "StorageClass", "storageclasses", "gp2", provisioner="kubernetes.io/aws-ebs"
    )
    with pytest.raises(NotReady, match=r"(?s)aws-ebs-csi-driver.*storageclass gp2"):
        await check_nats_storage(site)

    default = {"storageclass.kubernetes.io/is-default-class": "true"}
    await site.api.patch(STORAGE_CLASSES, "gp2", {"metadata": {"annotations": default}})
    with pytest.raises(NotReady, match=r"aws-ebs-csi-driver.*instead\.$"):
        await check_nats_storage(site)

    await create(site, api, "CSIDriver", "csidrivers", "ebs.csi.aws.com")
    await check_nats_storage(site)


async def test_a_free_volume_needs_no_storage_class():
    site = build_site(Platform.OTHER)
    with pytest.raises(NotReady, match="create a StorageClass"):
        await check_nats_storage(site)

    await create(site, "v1", "PersistentVolume", "persistentvolumes", "disk")
    await check_nats_storage(site)


def test_an_internal_load_balancer_stops_only_clusters_outside_eks_until_it_is_confirmed():
    server, gke, progress = build_site(), build_site(Platform.GKE), Mock()
    service = {"spec": {"loadBalancerClass": "service.k8s.aws/nlb"}}

    check_nats_load_balancer(server, service, [server, build_site()], progress)
    with pytest.raises(NotReady, match="scheme=internet-facing"):
        check_nats_load_balancer(server, service, [server, gke], progress)
    service["metadata"] = {"annotations": {f"{AWS}scheme": "internal"}}
    check_nats_load_balancer(server, service, [server, gke], progress)

    progress.warn.assert_called_once()


def test_an_aws_load_balancer_for_ipv6_pods_needs_annotations():
    server = build_site()
    service = {"spec": {"loadBalancerClass": "eks.amazonaws.com/nlb", "ipFamilies": ["IPv6"]}}

    with pytest.raises(NotReady, match="ip-address-type=dualstack"):
        check_nats_load_balancer(server, service, [server], Mock())


@pytest.mark.parametrize(("family", "host"), [("IPv4", "10.0.0.1"), ("IPv6", "fd00::1")])
def test_a_node_port_is_used_in_the_ip_family_of_the_service(family, host):
    addresses = [{"type": "InternalIP", "address": each} for each in ("fd00::1", "10.0.0.1")]
    node = msgspec.convert({"status": {"addresses": addresses}}, Node)
    service = {"spec": {"ipFamilies": [family], "ports": [{"nodePort": 30000}]}}

    assert find_node_port_address(service, [node]) == (host, 30000)


@pytest.mark.parametrize(("platform", "user"), [(Platform.OPENSHIFT, None), (Platform.AKS, 1000)])
async def test_nats_runs_on_linux_and_lets_openshift_choose_its_user(platform, user):
    pod = (await plan_nats_objects(build_site(platform)))[0][-1]["spec"]["template"]["spec"]

    assert pod["nodeSelector"] == {"kubernetes.io/os": "linux"}
    assert [pod["securityContext"].get(key) for key in ("runAsUser", "fsGroup")] == [user, user]
