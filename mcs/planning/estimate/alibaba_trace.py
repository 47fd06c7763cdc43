"""Reader for the node and pod lists of Alibaba's GPU cluster trace of 2023.

The format is that of cluster-trace-gpu-v2023 at github.com/alibaba/clusterdata, which is the trace
used by Weng et al., "Beware of Fragmentation" (USENIX ATC 2023). It consists of CSV files with a
header:

    openb_node_list_*.csv   sn, cpu_milli, memory_mib, gpu, model
    openb_pod_list_*.csv    name, cpu_milli, memory_mib, num_gpu, gpu_milli, gpu_spec, qos,
                            pod_phase, creation_time, deletion_time, scheduled_time (seconds)

The trace describes a single cluster. The reader distributes its nodes over several clusters and
gives each pod a random source cluster. The workload's notes list all such approximations.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from mcs.errors import BadSettings
from mcs.planning.estimate.csv_table import CsvRow, read_csv_table
from mcs.planning.workload import (
    MAX_PODS_PER_NODE,
    ClusterDefinition,
    Node,
    SimulatedWorkload,
    WorkloadPod,
    create_pod_shape,
    create_seeded_generator,
)
from mcs.quantities import CPU, MEMORY, PODS

GPU_RESOURCE: Final = "alibabacloud.com/gpu-milli"
GPU_MODEL_LABEL: Final = "alibabacloud.com/gpu-card-model"

NODE_COLUMNS: Final = ("sn", "cpu_milli", "memory_mib", "gpu", "model")
POD_COLUMNS: Final = (
    *("name", "cpu_milli", "memory_mib", "num_gpu", "gpu_milli", "gpu_spec", "qos"),
    *("creation_time", "deletion_time", "scheduled_time"),
)
_PRIORITIES: Final = {"ls": 3, "guaranteed": 2, "burstable": 1, "be": 0}
_NODE_LIST: Final = "a list of nodes"
_TABLE_KINDS: Final = {_NODE_LIST: NODE_COLUMNS, "a list of pods": POD_COLUMNS}
_MAX_SPAN_S: Final = 50 * 366 * 86_400
_MIB_BITS: Final = 20
_MILLI_PER_GPU: Final = 1000


def read_alibaba_trace(
    paths: Sequence[Path], *, clusters: int, seed: int, limit: int | None = None
) -> SimulatedWorkload:
    """Read a workload from the CSV files of a trace.

    Args:
        paths: The files, in any order. Each is a list of nodes or a list of pods.
        clusters: The number of clusters to distribute the nodes over.
        seed: The seed for choosing each pod's source cluster.
        limit: The maximum number of pods to use, or None for all.

    Raises:
        BadSettings: A file cannot be read or is invalid. The message names the file and line.
    """
    nodes: list[Node] = []
    pods: list[_PodRecord] = []
    notes: list[str] = []
    for path in paths:
        table = read_csv_table(path, _TABLE_KINDS)
        if table.kind == _NODE_LIST:
            nodes += [_parse_node(row) for row in table.rows]
        else:
            pods += [_PodRecord(row) for row in table.rows]
        notes += [
            f"Left out: {path.name} line {line}, which is a total." for line in table.total_lines
        ]
    if not nodes or not pods:
        missing = "nodes" if not nodes else "pods"
        raise BadSettings(
            f"no {missing} in {_join_names(paths)}: pass both a list of nodes and a list of pods"
        )
    if len(nodes) < clusters:
        raise BadSettings(
            f"{len(nodes)} nodes in {_join_names(paths)} are too few for {clusters} clusters"
        )
    workload = _build_workload(
        nodes, pods, clusters=clusters, seed=seed, limit=limit, name=_join_names(paths)
    )
    return replace(workload, notes=(*workload.notes, *notes))


def _build_workload(
    nodes: list[Node],
    rows: list[_PodRecord],
    *,
    clusters: int,
    seed: int,
    limit: int | None,
    name: str,
) -> SimulatedWorkload:
    names = [f"cluster{number}" for number in range(1, clusters + 1)]
    sorted_nodes = sorted(nodes, key=_get_node_sort_key)
    ran = sorted((row for row in rows if row.ran), key=lambda row: (row.created_s, row.name))
    taken = ran[:limit]
    begin_s = taken[0].created_s if taken else 0
    if taken and taken[-1].created_s - begin_s > _MAX_SPAN_S:
        raise BadSettings(
            f"{name}: {taken[0].name} was created at {begin_s} s, {taken[-1].name} at "
            f"{taken[-1].created_s} s, more than 50 years later: correct one of them"
        )
    sources = create_seeded_generator("alibaba", seed)
    pods = tuple(row.to_pod(sources.choice(names), begin_s) for row in taken)
    never_ran = len(rows) - len(ran)
    notes = [
        f"Nodes are distributed over {clusters} clusters, pods at random (seed {seed}).",
        "The GPUs of a node are pooled: two half-free devices count as one free device.",
        "Priority follows from QoS: LS > Guaranteed > Burstable > BE.",
        "Pods run as long as in the trace. Pods that outlast the trace stop at its end.",
    ]
    unknown = Counter(row.qos for row in taken if row.qos.casefold() not in _PRIORITIES)
    for qos, count in sorted(unknown.items()):
        affected = f"{count} {'pod' if count == 1 else 'pods'}"
        notes.append(f"Unknown QoS {qos or '(empty)'} of {affected}: it counts as BE.")
    if never_ran:
        skipped = f"{never_ran} {'pod' if never_ran == 1 else 'pods'}"
        notes.append(f"Left out: {skipped} that never ran in the trace (no duration).")
    if len(taken) < len(ran):
        notes.append(f"Only the first {len(taken)} of {len(ran)} pods are simulated.")
    return SimulatedWorkload(
        name=name,
        clusters=tuple(
            ClusterDefinition(name=cluster, nodes=tuple(sorted_nodes[number::clusters]))
            for number, cluster in enumerate(names)
        ),
        pods=pods,
        notes=tuple(notes),
    )


class _PodRecord:
    """A validated row of the trace's pod list."""

    def __init__(self, line: CsvRow) -> None:
        self.name = line.get_text("name")
        gpus, share = line.get_number("num_gpu"), line.get_number("gpu_milli")
        if share > _MILLI_PER_GPU:
            raise line.build_error(f"gpu_milli: {share} is more than one GPU (1000)")
        models = tuple(model for model in line.cells["gpu_spec"].split("|") if model)
        self._shape = create_pod_shape(
            {
                CPU: line.get_number("cpu_milli"),
                MEMORY: line.get_number("memory_mib") << _MIB_BITS,
                GPU_RESOURCE: gpus * share,
            },
            {GPU_MODEL_LABEL: models} if models else {},
        )
        self.qos = line.cells["qos"]
        self._priority = _PRIORITIES.get(self.qos.casefold(), 0)
        self.created_s = line.get_number("creation_time")
        deleted_s = line.get_number("deletion_time")
        self.ran = bool(line.cells["scheduled_time"])
        began_s = line.get_number("scheduled_time") if self.ran else deleted_s
        if deleted_s < began_s:
            raise line.build_error(f"deletion_time {deleted_s} is before scheduled_time {began_s}")
        self._duration_s = max(1, deleted_s - began_s)
        if self._duration_s > _MAX_SPAN_S:
            raise line.build_error(
                f"the pod runs for {self._duration_s} s: check that times are in seconds"
            )

    def to_pod(self, source: str, begin_s: int) -> WorkloadPod:
        """Convert the row to a workload pod, whose arrival time is relative to `begin_s`."""
        return WorkloadPod(
            name=self.name,
            source=source,
            arrival_s=self.created_s - begin_s,
            duration_s=self._duration_s,
            shape=self._shape,
            priority=self._priority,
        )


def _parse_node(line: CsvRow) -> Node:
    model = line.cells["model"]
    return Node(
        name=line.get_text("sn"),
        allocatable={
            CPU: line.get_number("cpu_milli"),
            MEMORY: line.get_number("memory_mib") << _MIB_BITS,
            GPU_RESOURCE: line.get_number("gpu") * _MILLI_PER_GPU,
            PODS: MAX_PODS_PER_NODE,
        },
        labels={GPU_MODEL_LABEL: model} if model else {},
    )


def _get_node_sort_key(node: Node) -> tuple[str | int, ...]:
    """Return a key that sorts identical nodes together, so they spread evenly over the clusters."""
    size = (node.allocatable[name] for name in (GPU_RESOURCE, CPU, MEMORY))
    return (node.labels.get(GPU_MODEL_LABEL, ""), *size, node.name)


def _join_names(paths: Sequence[Path]) -> str:
    return " and ".join(path.name for path in paths)
