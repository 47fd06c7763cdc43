"""Event logs with realistic names, for the tests and the pictures of the web UI.

The real scheduler code places the pods. The logs are the same in every run.
"""

import random
from datetime import UTC, datetime
from typing import NamedTuple

import msgspec

from mcs.events.constraints import Constraints
from mcs.events.decisions import DEFAULT_POLICY, PodPlaced
from mcs.events.observations import DelegateGone, End, Phase, PodObserved, ProxyGone, ProxyObserved
from tests.log_builder import GIB, World, delegate, namespace, node

GPU = "nvidia.com/gpu"
AMD_GPU = "amd.com/gpu"
MIG = "nvidia.com/mig-1g.10gb"
MODEL_LABEL = "nvidia.com/gpu.product"
A100, H100, L4 = "NVIDIA-A100-SXM4-80GB", "NVIDIA-H100-80GB-HBM3", "NVIDIA-L4"
NAMESPACES = ("analytics", "ci", "ml-prod", "ml-research", "web")
# Kubernetes uses these characters for the random end of a generated name.
_SUFFIX_CHARACTERS = "bcdfghjklmnpqrstvwxz2456789"


class Workload(NamedTuple):
    """A workload, and the requests of each of its pods. A pod ends after about `minutes`."""

    namespace: str
    name: str
    cores: int
    memory_gib: int
    accelerators: dict[str, int] = {}
    minutes: int = 10_000
    model: str = ""
    container: dict[str, object] = {"ready": True, "state": {"running": {}}}


WEB = Workload("web", "Deployment/storefront", 2, 4)
CI_RUNNER = Workload("ci", "Job/runner", 4, 8, minutes=5)
SPARK = Workload("analytics", "SparkApplication/daily-report", 8, 32, minutes=12)
INFERENCE = Workload("ml-prod", "Job/batch-infer", 4, 16, {GPU: 2}, minutes=15)
NOTEBOOK = Workload("ml-research", "StatefulSet/notebook", 2, 16, {GPU: 1})
TRAINING = Workload("ml-research", "Job/train-llm", 32, 256, {GPU: 8})
EMBEDDING = Workload("ml-prod", "Deployment/embeddings", 1, 8, {MIG: 1})
RENDERING = Workload("analytics", "Job/render", 8, 32, {AMD_GPU: 2})


class Federation:
    """A simulated federation whose agents start every placed pod, and end it after its duration."""

    def __init__(self, policy=None):
        self.world = World(policy)
        self.reporting = []
        self._random = random.Random(1)
        self._minute = 0
        self._durations = {}
        self._containers = {}
        self._running = []

    def join(self, cluster, prefix, count, cores, memory_gib, accelerators=None, region="eu-west"):
        """Add a cluster of identical nodes, each of which runs one pod that mcs did not place."""
        events = [namespace(name) for name in NAMESPACES]
        labels = {"topology.kubernetes.io/region": region}
        for number in range(1, count + 1):
            name, size = f"{prefix}-{number:02}", {"cpu": cores * 1000, "memory": memory_gib * GIB}
            events.append(node(name, **size, more=accelerators or {}, labels=labels, pool="main"))
            events.append(
                PodObserved(
                    uid=f"monitor-{name}",
                    namespace="kube-system",
                    name=f"monitor-{name}",
                    node=name,
                    requests={"cpu": 500, "memory": GIB},
                )
            )
        self.world.join(cluster, *events)
        self.reporting.append(cluster)

    def add_gpu_nodes(self, cluster, names, model, gpus):
        """Add a pool of nodes that have the same GPU model."""
        size = {"cpu": gpus * 12_000, "memory": gpus * 128 * GIB, "more": {GPU: gpus}}
        fields = {"labels": {MODEL_LABEL: model}, "pool": model.split("-")[1].lower()}
        self.world.capacity(cluster, *(node(name, **size, **fields) for name in names))

    def submit(self, source, workload, count=1, *, name=None):
        """Create pods of a workload. They get generated names, unless `name` is given."""
        created = datetime.fromtimestamp(self.world.now_ns // 10**9, UTC)
        requests = {"cpu": workload.cores * 1000, "memory": workload.memory_gib * GIB}
        selector = {MODEL_LABEL: workload.model} if workload.model else {}
        proxies = []
        for _ in range(count):
            suffix = "".join(self._random.choices(_SUFFIX_CHARACTERS, k=5))
            self._durations[suffix] = workload.minutes * self._random.uniform(0.7, 1.3)
            self._containers[suffix] = workload.container
            proxies.append(
                ProxyObserved(
                    uid=suffix,
                    namespace=workload.namespace,
                    name=name or f"{workload.name.partition('/')[2]}-{suffix}",
                    created=created.strftime("%Y-%m-%dT%H:%M:%SZ"),
                    digest="d1",
                    requests={**requests, **workload.accelerators},
                    constraints=Constraints(selector=selector),
                    workload=workload.name,
                    user=f"system:serviceaccount:{workload.namespace}:deployer",
                )
            )
        self.world.proxies(source, *proxies)

    def run(self, minutes=1):
        """Advance the simulated clock by `minutes`, and run the scheduler once a minute."""
        for _ in range(minutes):
            self._end_finished_pods()
            for cluster in self.reporting:
                self.world.heartbeat(cluster, kubernetes="v1.33.2")
            for event in self.world.cycle():
                if isinstance(event, PodPlaced) and event.target in self.reporting:
                    self._start(event)
            self.world.cycle()
            self.world.tick(20, times=3)
            self._minute += 1

    def _start(self, placed):
        container = self._containers[placed.uid]
        status = {
            "phase": "Running",
            "conditions": [{"type": "Ready", "status": str(container["ready"])}],
            "containerStatuses": [{"name": "main", **container}],
        }
        running = delegate(
            placed.placement,
            name=placed.delegate,
            node=placed.node,
            phase=Phase.RUNNING,
            requests=placed.requests,
            status=msgspec.Raw(msgspec.json.encode(status)),
        )
        running = msgspec.structs.replace(running, namespace=placed.namespace)
        self.world.delegates(placed.target, placed.source, running)
        self._running.append((self._minute + self._durations[placed.uid], placed))

    def _end_finished_pods(self):
        for entry in list(self._running):
            end_minute, placed = entry
            if end_minute > self._minute or placed.target not in self.reporting:
                continue
            self._running.remove(entry)
            delegate_gone = DelegateGone(
                placement=placed.placement,
                namespace=placed.namespace,
                name=placed.delegate,
                end=End.SUCCEEDED,
            )
            self.world.delegates(placed.target, placed.source, delegate_gone)
            proxy_gone = ProxyGone(uid=placed.uid, namespace=placed.namespace, name=placed.name)
            self.world.proxies(placed.source, proxy_gone)


def build_gpu_world():
    """Build a 40-minute event log of five clusters.

    At the end, a Job is Pending for lack of GPUs, and one cluster is lost.
    """
    federation = Federation()
    federation.join("eks-us-east-1", "ip-10-0-12", 12, 32, 128, region="us-east")
    federation.join("gke-europe-west4", "gke-prod-default-pool-8f3a21bc", 10, 32, 128)
    federation.join("gpu-a100", "a100", 6, 96, 1024, {GPU: 8}, region="us-east")
    federation.join("gpu-l4", "l4", 8, 24, 96, {GPU: 4})
    federation.join("onprem-fra", "fra-rack2", 16, 32, 256)
    federation.submit("eks-us-east-1", WEB, 24)
    federation.submit("onprem-fra", NOTEBOOK, 14)
    for minute in range(40):
        federation.submit("onprem-fra", CI_RUNNER, 2 + minute % 7)
        federation.submit("eks-us-east-1", INFERENCE, 1)
        if minute % 9 == 2:
            federation.submit("eks-us-east-1", SPARK, 24)
        if minute == 18:
            federation.submit("onprem-fra", TRAINING, 12)
        if minute == 32:
            federation.reporting.remove("gke-europe-west4")
        federation.run()
    return federation.world


def build_mixed_federation(start_ns=None):
    """Simulate two hours of three clusters with mixed GPU models, under the default policy.

    At the end, a Pending pod has reserved an H100 node. One team's pod is not elected.
    """
    federation, source, gke = Federation(DEFAULT_POLICY), "eks-us-east-1", "gke-europe-west4"
    federation.world.now_ns = start_ns or federation.world.now_ns
    federation.join(source, "ip-10-0-12", 8, 32, 128, region="us-east")
    federation.join(gke, "gke-prod-default-8f3a21bc", 4, 32, 128)
    federation.join("onprem-fra", "fra-rack2", 6, 32, 256)
    for pool, model, gpus in ("h100-a41f03be", H100, 8), ("l4-5d1c9a7e", L4, 4):
        names = [f"gke-prod-{pool}-{suffix}" for suffix in ("7kqz", "b2xn", "m9wd", "t4hc")]
        federation.add_gpu_nodes(gke, names, model, gpus)
    federation.add_gpu_nodes("onprem-fra", [f"dgx-0{n}" for n in range(1, 7)], A100, 8)
    requests = {"cpu": 32_000, "memory": 256 * GIB, GPU: 8}
    speech = PodObserved(
        uid="asr", namespace="speech", name="asr-0", node="dgx-01", requests=requests
    )
    federation.world.capacity("onprem-fra", speech)
    federation.submit(source, WEB, 24)
    federation.submit(source, NOTEBOOK._replace(model=A100), 21)
    federation.submit(source, TRAINING._replace(name="Job/pretrain", model=H100), 3)
    federation.run()
    tuning = INFERENCE._replace(name="Job/finetune", model=H100, minutes=300)
    federation.submit(source, tuning)
    federation.submit(source, tuning._replace(minutes=90), 3)
    for minute in range(119):
        federation.submit(source, CI_RUNNER, 1 + minute // 4 % 4)
        if minute % 4 == 0:
            federation.submit(source, INFERENCE._replace(model=L4))
        if minute % 35 == 8:
            federation.submit(source, SPARK, 24)
        if minute == 75:
            federation.submit(
                source,
                TRAINING._replace(name="Job/train-on-h100", model=H100),
                name="train-on-h100-0",
            )
        federation.run()
    return federation


def build_hundred_clusters():
    """Build a short event log of 100 clusters of different sizes, with three accelerator types."""
    federation = Federation()
    regions = ("us-east-1", "europe-west4", "ap-southeast-2", "germanywestcentral")
    accelerators = {0: {GPU: 8}, 3: {MIG: 7}, 7: {AMD_GPU: 4}}
    for number in range(100):
        region = regions[number % len(regions)]
        name, nodes = f"prod-{region}-{number:02}", 120 if number == 1 else 2 + number * 7 % 9
        federation.join(name, f"{name}-node", nodes, 64, 512, accelerators.get(number % 10), region)
    sources = federation.reporting[:3]
    federation.world.command(id="cordon-1", verb="cordon", cluster=federation.reporting[20])
    for minute in range(6):
        for workload in WEB, CI_RUNNER, INFERENCE, TRAINING, EMBEDDING, RENDERING:
            federation.submit(sources[minute % len(sources)], workload, 12)
        if minute == 1:
            del federation.reporting[10:12]
        federation.run()
    return federation.world
