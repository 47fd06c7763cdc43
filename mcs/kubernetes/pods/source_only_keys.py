"""Labels and annotations that are meant only for controllers in a pod's source cluster.

Most of these keys name queues, groups and workloads in the source. In another cluster, Kueue would
gate the pod a second time and never admit it. Volcano and YuniKorn would refuse the pod, because
its PodGroup is missing or because mcs may not act as its user. These keys are therefore not copied
between a proxy and its delegate, and the queues of each cluster count only the pod in that cluster.

Similarly, an Airflow in the target would mistake a delegate for its own worker or task with the
same name, attach to the pod and report its result. Operators built with kopf, such as Dask's,
record in annotations which state of an object they have handled.

Sources: pkg/controller/constants of Kueue; pkg/apis/scheduling/v1beta1/labels.go in
volcano.sh/apis; pkg/common/constants of yunikorn-k8shim; pkg/coscheduling in scheduler-plugins;
kubernetes_executor.py and operators/pod.py in Airflow's provider for Kubernetes; kopf's
AnnotationsDiffBaseStorage and AnnotationsProgressStorage.
"""

from __future__ import annotations

from typing import Final

from mcs.kubernetes.pods.pod_groups import POD_GROUP_LABEL

_PREFIXES: Final = (
    "kueue.x-k8s.io/",
    "yunikorn.apache.org/",
    "scheduling.volcano.sh/",
    # This key belongs to Volcano, although it has a Kubernetes domain.
    "scheduling.k8s.io/group-name",
    POD_GROUP_LABEL,
    *("airflow-worker", "kubernetes_executor", "kubernetes_pod_operator"),
    "kopf.zalando.org/",
)


def is_source_only_metadata_key(key: str) -> bool:
    """Return whether a label or annotation is meant only for controllers in the source cluster."""
    return key.startswith(_PREFIXES)
