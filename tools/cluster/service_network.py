"""Service routing, DNS and NetworkPolicies for a cluster with real containers."""

import asyncio

from tools.cluster.cluster_dns import cluster_dns
from tools.cluster.controlplane import ControlPlane
from tools.cluster.kube_proxy import kube_proxy
from tools.cluster.kube_router import kube_router


async def start_service_network(plane: ControlPlane) -> None:
    """Start kube-proxy, CoreDNS and optionally kube-router, which then stop with the cluster.

    The cluster needs `Options.with_own_endpoints`, or kube-proxy blocks the `kubernetes` Service.
    """
    processes = {process.name: process for process in (kube_proxy(plane), cluster_dns(plane))}
    if plane.options.network_policies:
        processes["kube-router"] = kube_router(plane)
    plane.processes |= processes
    await asyncio.gather(*(process.start() for process in processes.values()))
