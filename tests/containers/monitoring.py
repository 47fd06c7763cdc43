"""A Prometheus pod in the source, which discovers its targets in the usual ways."""

import json
import urllib.parse

from tests.containers.served_pods import (
    SOURCE,
    build_pod,
    build_server,
    build_service,
    fetch,
    wait_until_ready,
)
from tests.controllers.reproductions import build_account

HOST = "prometheus.default:9090"
# The jobs `pod` and `endpoints` correspond to a PodMonitor and a ServiceMonitor.
_CONFIGURATION = r"""
global: {scrape_interval: 3s}
scrape_configs:
- job_name: annotation
  fallback_scrape_protocol: PrometheusText0.0.4
  kubernetes_sd_configs: [{role: pod, namespaces: &own {names: [default]}}]
  relabel_configs:
  - source_labels: [__meta_kubernetes_pod_annotation_prometheus_io_scrape]
    regex: "true"
    action: keep
  - source_labels: [__meta_kubernetes_pod_ip, __meta_kubernetes_pod_annotation_prometheus_io_port]
    separator: ":"
    target_label: __address__
  - &name {source_labels: [__meta_kubernetes_pod_name], target_label: pod}
- job_name: pod
  fallback_scrape_protocol: PrometheusText0.0.4
  kubernetes_sd_configs: [{role: pod, namespaces: *own}]
  relabel_configs:
  - {source_labels: [__meta_kubernetes_pod_container_port_name], regex: metrics, action: keep}
  - *name
- job_name: endpoints
  fallback_scrape_protocol: PrometheusText0.0.4
  kubernetes_sd_configs: [{role: endpoints, namespaces: *own}]
  relabel_configs:
  - {source_labels: [__meta_kubernetes_endpoint_port_name], regex: p80, action: keep}
  - *name
- job_name: endpointslice
  fallback_scrape_protocol: PrometheusText0.0.4
  kubernetes_sd_configs: [{role: endpointslice, namespaces: *own}]
  relabel_configs:
  - {source_labels: [__meta_kubernetes_endpointslice_port_name], regex: p80, action: keep}
  - *name
"""
_EXPORTER = """
mkdir -p /tmp/web && echo "backlog{host=\\"$(hostname)\\"} 0" >/tmp/web/metrics
"""


def build_exporter(app):
    """Build the template of a remote pod whose port 80 serves the metric `backlog`."""
    template = build_server(app)
    arguments = template["spec"]["containers"][0]["args"]
    arguments[-1] = _EXPORTER + arguments[-1]
    return template


async def start_prometheus(federation):
    template = build_server("prometheus", {})
    options = "--config.file=/tmp/config.yaml --storage.tsdb.path=/tmp/data"
    script = f'echo "$0" >/tmp/config.yaml && exec prometheus {options}'
    template["spec"]["containers"][0] |= {
        "image": "prometheus",
        "command": ["sh", "-c", script],
        "args": [_CONFIGURATION],
        "readinessProbe": {"httpGet": {"path": "/-/ready", "port": 9090}, "periodSeconds": 2},
    }
    template["spec"]["serviceAccountName"] = "prometheus"
    kinds = "pods", "services", "endpoints", "endpointslices.discovery.k8s.io"
    account = build_account("prometheus", {kind: ["list", "watch"] for kind in kinds})
    await federation.planes[SOURCE].apply(
        [*account, build_service("prometheus", 9090), build_pod("prometheus", template)]
    )
    await wait_until_ready(federation, "prometheus")


async def list_series(federation, query):
    """Return the labels of each series in the result of a query."""
    [line] = await fetch(federation, HOST, path=f"/api/v1/query?query={urllib.parse.quote(query)}")
    return [each["metric"] for each in json.loads(line)["data"]["result"]]
