"""Builders and a Hypothesis strategy for small workloads."""

from dataclasses import replace

from hypothesis import strategies as st

from mcs.planning.workload import (
    ClusterDefinition,
    Node,
    SimulatedWorkload,
    WorkloadPod,
    create_pod_shape,
)
from mcs.quantities import CPU, MEMORY, PODS

GPU = "example.com/gpu"


def node(name="n1", *, cpu=4000, memory=0, pods=110, labels=None, **more):
    allocatable = {CPU: cpu, MEMORY: memory, PODS: pods, **more}
    return Node(name=name, allocatable=allocatable, labels=labels or {})


def cluster(name="c1", *nodes):
    return ClusterDefinition(name=name, nodes=nodes or (node(),))


def pod(name="p1", source="c1", *, at=0, lasts=10, cpu=1000, selector=None, priority=0, **more):
    return WorkloadPod(
        name=name,
        source=source,
        arrival_s=at,
        duration_s=lasts,
        shape=create_pod_shape({CPU: cpu, **more}, selector),
        priority=priority,
    )


def gang(name, size, source="c1", **options):
    """Return the members of a gang, which are identical apart from their names."""
    return [
        replace(pod(f"{name}-{number}", source, **options), group=name, group_size=size)
        for number in range(size)
    ]


def workload(*pods, clusters=None) -> SimulatedWorkload:
    ordered = tuple(sorted(pods, key=lambda each: each.arrival_s))
    return SimulatedWorkload(name="w", clusters=tuple(clusters or [cluster()]), pods=ordered)


@st.composite
def workloads(draw):
    """Draw two or three clusters with mixed nodes, and pods that start, wait or never fit."""
    names = ["c1", "c2", "c3"][: draw(st.integers(2, 3))]
    cpus = st.sampled_from([1000, 2000, 4000])
    clusters = [
        cluster(
            name,
            *(
                node(f"n{number}", cpu=draw(cpus), memory=draw(st.integers(1, 8)))
                for number in range(draw(st.integers(1, 3)))
            ),
        )
        for name in names
    ]
    pods = [
        pod(
            f"p{number}",
            draw(st.sampled_from(names)),
            at=draw(st.integers(0, 20)),
            lasts=draw(st.integers(1, 15)),
            cpu=draw(st.sampled_from([500, 1000, 3000, 9000])),
            memory=draw(st.integers(0, 3)),
            priority=draw(st.integers(0, 1)),
        )
        for number in range(draw(st.integers(0, 12)))
    ]
    return workload(*pods, clusters=clusters)
