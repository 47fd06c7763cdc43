"""Small manifests, and summaries of the pods that mcs finds in them."""

from mcs.names import Keys
from mcs.planning.workloads.discovery import find_workloads

GPU = "nvidia.com/gpu"
MI = 2**20
KEYS = Keys()
QUEUED = {"labels": {"kueue.x-k8s.io/queue-name": "team"}}
CLAIM_TEMPLATES = [{"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"]}}]
_API_VERSIONS = {
    "apps/v1": "DaemonSet Deployment ReplicaSet StatefulSet",
    "autoscaling/v2": "HorizontalPodAutoscaler",
    "batch/v1": "CronJob Job",
    "jobset.x-k8s.io/v1alpha2": "JobSet",
    "kubeflow.org/v1": "JAXJob MPIJob PaddleJob PyTorchJob TFJob XGBoostJob",
    "leaderworkerset.x-k8s.io/v1": "LeaderWorkerSet",
    "node.k8s.io/v1": "RuntimeClass",
    "ray.io/v1": "RayCluster RayCronJob RayJob RayService",
    "scheduling.k8s.io/v1": "PriorityClass",
    "trainer.kubeflow.org/v1alpha1": "ClusterTrainingRuntime TrainJob TrainingRuntime",
}


def build_object(kind, name="x", metadata=None, **spec):
    """Return an object of a well-known kind, with the keyword arguments as its spec."""
    version = next((key for key, kinds in _API_VERSIONS.items() if kind in kinds.split()), "v1")
    metadata = {"name": name, **(metadata or {})}
    return {"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec}


def build_pod_template(requests=None, container=None, **spec):
    """Return a pod template with one container."""
    main = {"name": "main", "resources": {"requests": requests or {}}, **(container or {})}
    return {"spec": {"containers": [main], **spec}}


def build_pod(resources=None, **spec):
    """Return a Pod with one container, which has the given `resources`."""
    template = build_pod_template(container={"resources": resources or {}}, **spec)
    return build_object("Pod", **template["spec"])


def count_pods(*documents):
    """Return the number of pods by template name."""
    return {each.name: each.pods for each in find_workloads(documents).templates}


def observe_pods(*documents):
    """Return the observations of all pods."""
    return [
        pod
        for each in find_workloads(documents).templates
        for pod in each.observe_proxies(KEYS, numbers=range(each.pods), source="c1", created="")
    ]


def list_notes(*documents):
    """Return all notes, one on each line."""
    return "\n".join(f"{each.name}: {each.text}" for each in find_workloads(documents).notes)


def list_skipped(*documents):
    """Return all skipped objects with their reasons, one on each line."""
    return "\n".join(f"{each.name}: {each.reason}" for each in find_workloads(documents).skipped)


def list_dependencies(pod):
    """Return the objects that an observed pod needs, as `kind/name`."""
    return [f"{each.kind}/{each.name}" for each in pod.dependencies]
