"""The description of a test case: one workload, and the set-up of three clusters.

Every default is the simplest choice, so the fields that differ from their defaults are the
features of a case.
"""

from dataclasses import dataclass, fields

SOURCE = "c1"
CLUSTERS = (SOURCE, "c2", "c3")
BATCH_SIZE = 50
"""The number of cases that run at the same time and share one outage."""


@dataclass(frozen=True, kw_only=True)
class Workload:
    """A bare pod, Job or Deployment.

    Attributes:
        exit_code: If set, the containers exit with this code. Otherwise they keep running.
        ssd: How the pod requires an SSD node: by `selector` or by `affinity`.
        affinity: The topology that the pod must share with a pod that is labeled `friend`.
        anti_affinity: What the pod must not share a node with: a `rival` or other `replicas`.
        spread: The topology over which the replicas must spread.
        runtime_class: The clusters that have the pod's RuntimeClass.
        priority_class: The clusters that have the pod's PriorityClass.
        scheduler: The clusters that have the pod's scheduler profile.
        resource: An extended resource. Nodes may offer `widget`. No node offers `gpumem`, which
            only the additional scheduler profiles ignore.
        gate: The scheduling gate of another controller. See `stand_ins.py`.
        is_hardened: Whether the pod meets the Pod Security Standard `restricted`.
        rule: How the pod selects `rule_clusters`: `pin`, `In`, `NotIn` or `prefer`.
        group: The pods' group: a `gang` of all replicas, a group of size `one`, or `inferred`.
        late_object: The resource of an object that the pods read, but that does not exist at first.
        late_trigger: When that object appears: `soon`, `later`, or once a pod is `bound`.
    """

    kind: str = "Pod"
    replicas: int = 1
    has_requests: bool = True
    exit_code: int | None = None
    ssd: str = ""
    tolerates_dedicated: bool = False
    affinity: str = ""
    anti_affinity: str = ""
    spread: str = ""
    has_host_port: bool = False
    runtime_class: tuple[str, ...] = ()
    priority_class: tuple[str, ...] = ()
    scheduler: tuple[str, ...] = ()
    resource: str = ""
    gate: str = ""
    is_hardened: bool = False
    has_team_label: bool = False
    has_config_map: bool = False
    rule: str = ""
    rule_clusters: tuple[str, ...] = ()
    group: str = ""
    late_object: str = ""
    late_trigger: str = ""

    @property
    def may_restart(self):
        """Whether mcs may evict the pods, because they form a group that a controller replaces."""
        return bool(self.group) and self.replicas > 1

    @property
    def allowed_clusters(self):
        """The clusters in which the pod's own rules allow it to run."""
        if self.rule in {"pin", "In"}:
            return self.rule_clusters
        excluded = self.rule_clusters if self.rule == "NotIn" else ()
        return tuple(name for name in CLUSTERS if name not in excluded)


@dataclass(frozen=True, kw_only=True)
class ClusterSetup:
    """The nodes, pods, admission rules and autoscaler that a case has in one cluster.

    Attributes:
        is_full: Whether a low-priority pod uses all CPUs of each initial node.
        is_dedicated: Whether the nodes have a taint that only some workloads tolerate.
        has_sandbox: Whether the nodes have the label and the taint of the RuntimeClasses.
        residents: What the pod on each initial node is: a `friend`, a `rival`, or the owner of
            the host `port`.
        rejects_pods: Whether the kubelets reject every pod of the workload.
        autoscaler: How mcs learns about the autoscaler: from a `karpenter` NodePool, from a
            `declared` pool, or not at all (`unknown`). A `broken` pool is declared but never grows.
        early_webhook: The change that a webhook makes before the webhook of mcs.
        late_webhook: The change that a webhook makes after the webhook of mcs.
        policy: The ValidatingAdmissionPolicy that applies to the namespace.
        quota: How many replicas the ResourceQuota admits: `exact`, `one-less` or `none`.
        limit_range: Whether a LimitRange sets `defaults`, or a `maximum` that the pod exceeds.
    """

    has_namespace: bool = True
    nodes: int = 1
    cpus: int = 4
    is_full: bool = False
    has_ssd: bool = False
    is_dedicated: bool = False
    has_sandbox: bool = False
    has_widgets: bool = False
    residents: tuple[str, ...] = ()
    rejects_pods: bool = False
    autoscaler: str = ""
    early_webhook: str = ""
    late_webhook: str = ""
    policy: str = ""
    pod_security: str = ""
    quota: str = ""
    limit_range: str = ""

    @property
    def webhooks(self):
        return {"early": self.early_webhook, "late": self.late_webhook}


@dataclass(frozen=True, kw_only=True)
class Case:
    """A workload and the clusters in which it runs.

    Attributes:
        delay_s: The time from the start of the batch to the creation of the workload.
        outage: The mcs process that is killed during the batch, if any.
    """

    seed: int
    number: int
    workload: Workload
    clusters: dict[str, ClusterSetup]
    delay_s: int = 0
    outage: str = ""

    @property
    def batch(self):
        return self.number // BATCH_SIZE

    def __str__(self):
        parts = {"workload": self.workload, **self.clusters}
        lines = [f"  {name}: {list_features(part)}" for name, part in parts.items()]
        timing = f"created after {self.delay_s} s, outage: {self.outage or 'none'}"
        return "\n".join([f"case {self.number} of seed {self.seed}, {timing}", *lines])


@dataclass(frozen=True)
class Variant:
    """The plain or the elected half of a case, which has its own namespace and its own nodes."""

    case: Case
    is_elected: bool

    @property
    def namespace(self):
        return f"{'elected' if self.is_elected else 'plain'}-{self.case.number}"

    @property
    def clusters(self):
        """The set-ups to create. Other clusters cannot affect a plain pod, so they are left out."""
        return {
            name: setup
            for name, setup in self.case.clusters.items()
            if name == SOURCE or (self.is_elected and setup.has_namespace)
        }


def list_features(part):
    """Return the fields of a `Workload` or `ClusterSetup` that differ from their defaults."""
    values = {field.name: getattr(part, field.name) for field in fields(part)}
    return {
        field.name: values[field.name]
        for field in fields(part)
        if values[field.name] != field.default
    }
