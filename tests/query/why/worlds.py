"""Federations with GPU nodes and several namespaces, for the tests of `mcs why`."""

from msgspec.structs import replace

from mcs.events.decisions import PodPlaced, Policy
from mcs.events.observations import Phase
from mcs.query.pods.references import parse_name_argument
from mcs.query.why.answers import answer_in_namespace
from mcs.runtime.timestamps import format_metav1_time
from tests.log_builder import World, delegate, node, pod, proxy

GPU = "nvidia.com/gpu"


def gpu_node(name, gpus, **fields):
    return node(name, more={GPU: gpus} if gpus else {}, **fields)


class GpuWorld(World):
    """A simulated federation with the source cluster `c0`, and with targets that have GPU nodes.

    For example, `GpuWorld(c1=[8, 4])` has a target `c1` with an 8-GPU node and a 4-GPU node.
    """

    def __init__(self, *, reserve_after_s=0, **nodes):
        super().__init__(Policy(score="auto", reserve_after_s=reserve_after_s, lost_after_s=10_000))
        self.join("c0", roles=("source",))
        for cluster, sizes in nodes.items():
            self.join(cluster, *(gpu_node(f"n{n}", size) for n, size in enumerate(sizes, 1)))

    def create(self, *names, gpus=0, source="c0", namespace="default", **fields):
        """Advance the clock, create and schedule pods, and report the placed pods as running."""
        self.tick(1)
        fields.setdefault("requests", {GPU: gpus})
        created = format_metav1_time(self.now_ns / 1e9)
        pods = (
            proxy(f"{name}-{source}-{namespace}", name=name, created=created, **fields)
            for name in names
        )
        self.proxies(source, *(replace(each, namespace=namespace) for each in pods))
        self.settle()

    def settle(self):
        """Run a scheduling cycle, and report the placed pods as running."""
        for each in self.cycle():
            if isinstance(each, PodPlaced):
                running = {"node": each.node, "requests": each.requests, "phase": Phase.RUNNING}
                event = replace(delegate(each.placement, **running), namespace=each.namespace)
                self.delegates(each.target, each.source, event)

    def answer(self, name, source="c0", **options):
        """Return the answer of `mcs why` for a user limited to the namespace `default` of c0."""
        reference = parse_name_argument([name], "default").likeliest
        return answer_in_namespace(self.state, source, reference, **options)


def busy():
    """Return a world in which one cycle placed u1 and u2, and only u1 was bound before u3."""
    world = World()
    world.join("c1", node("n1", cpu=940), pod("dns", "n1", 260))
    world.join("c2", node("n9", cpu=600))
    world.proxies("c1", proxy("u1"), proxy("u2"))
    world.cycle()
    world.delegates("c1", "c1", delegate("u1.1", node="n1"))
    world.proxies("c1", proxy("u3", cpu=300))
    world.cycle()
    return world
