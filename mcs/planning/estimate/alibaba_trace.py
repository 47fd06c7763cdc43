"""Reads the node and pod lists of Alibaba's GPU cluster trace of 2023.

Format: github.com/alibaba/clusterdata, cluster-trace-gpu-v2023 (the trace behind Weng et al.,
"Beware of Fragmentation", USENIX ATC 2023); CSV files with a header:

    openb_node_list_*.csv   sn, cpu_milli, memory_mib, gpu, model
    openb_pod_list_*.csv    name, cpu_milli, memory_mib, num_gpu, gpu_milli, gpu_spec, qos,
                            pod_phase, creation_time, deletion_time, scheduled_time (seconds)

The trace has one cluster: its nodes are distributed over several, and each pod gets a random
source. The workload's notes list this and every other approximation.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from mcs.errors import BadSettings
from mcs.planning.estimate.csv_table import Row, read_table
from mcs.planning.workload import POD_LIMIT, Cluster, Node, Pod, Workload, seeded_random, shape
from mcs.quantities import CPU, MEMORY, PODS

GPU: Final = "alibabacloud.com/gpu-milli"
MODEL: Final = "alibabacloud.com/gpu-card-model"

NODE_COLUMNS: Final = ("sn", "cpu_milli", "memory_mib", "gpu", "model")
POD_COLUMNS: Final = (
    *("name", "cpu_milli", "memory_mib", "num_gpu", "gpu_milli", "gpu_spec", "qos"),
    *("creation_time", "deletion_time", "scheduled_time"),
)
_PRIORITIES: Final = {"ls": 3, "guaranteed": 2, "burstable": 1, "be": 0}
_NODES: Final = "a list of nodes"
_KINDS: Final = {_NODES: NODE_COLUMNS, "one of pods": POD_COLUMNS}
_LONGEST_S: Final = 50 * 366 * 86_400
_MIB_BITS: Final = 20
_WHOLE: Final = 1000


def read(paths: Sequence[Path], *, clusters: int, seed: int, limit: int | None = None) -> Workload:
    """Read a workload from these files, each a list of nodes or of pods; ``limit``: of pods.

    Raises:
        BadSettings: a file cannot be read or has another format; the message names file and line.
    """
    nodes: list[Node] = []
    pods: list[_Row] = []
    notes: list[str] = []
    for path in paths:
        table = read_table(path, _KINDS)
        if table.kind == _NODES:
            nodes += [_node(row) for row in table.rows]
        else:
            pods += [_Row(row) for row in table.rows]
        notes += [f"Left out: {path.name} line {line}, a total." for line in table.sums]
    if not nodes or not pods:
        missing = "nodes" if not nodes else "pods"
        raise BadSettings(f"no {missing} in {_listed(paths)}: give a list of nodes and one of pods")
    if len(nodes) < clusters:
        raise BadSettings(
            f"{len(nodes)} nodes in {_listed(paths)} are too few for {clusters} clusters"
        )
    found = _workload(nodes, pods, clusters=clusters, seed=seed, limit=limit, name=_listed(paths))
    return replace(found, notes=(*found.notes, *notes))


def _workload(
    nodes: list[Node], rows: list[_Row], *, clusters: int, seed: int, limit: int | None, name: str
) -> Workload:
    names = [f"cluster{number}" for number in range(1, clusters + 1)]
    sorted_nodes = sorted(nodes, key=_kind)
    ran = sorted((row for row in rows if row.ran), key=lambda row: (row.created_s, row.name))
    taken = ran[:limit]
    begin_s = taken[0].created_s if taken else 0
    if taken and taken[-1].created_s - begin_s > _LONGEST_S:
        raise BadSettings(
            f"{name}: {taken[0].name} was created at {begin_s} s, {taken[-1].name} at "
            f"{taken[-1].created_s} s, more than 50 years later: correct one of them"
        )
    sources = seeded_random("alibaba", seed)
    pods = tuple(row.pod(sources.choice(names), begin_s) for row in taken)
    never = len(rows) - len(ran)
    notes = [
        f"Nodes are distributed over {clusters} clusters, pods at random (seed {seed}).",
        "A node's GPUs are one amount: halves of two devices count as one device.",
        "Priority follows from QoS: LS > Guaranteed > Burstable > BE.",
        "A pod runs as long as in the trace; pods that ran at its end stop there.",
    ]
    unknown = Counter(row.qos for row in taken if row.qos.casefold() not in _PRIORITIES)
    for qos, count in sorted(unknown.items()):
        pods_of = f"{count} {'pod' if count == 1 else 'pods'}"
        notes.append(f"Unknown QoS {qos or '(empty)'} of {pods_of}: it counts as BE.")
    if never:
        pods_never = f"{never} {'pod' if never == 1 else 'pods'}"
        notes.append(f"Left out: {pods_never} that never ran in the trace (no duration).")
    if len(taken) < len(ran):
        notes.append(f"Only the first {len(taken)} of {len(ran)} pods.")
    return Workload(
        name=name,
        clusters=tuple(
            Cluster(name=each, nodes=tuple(sorted_nodes[number::clusters]))
            for number, each in enumerate(names)
        ),
        pods=pods,
        notes=tuple(notes),
    )


class _Row:
    """A row of a list of pods."""

    def __init__(self, line: Row) -> None:
        self.name = line.name("name")
        gpus, share = line.count("num_gpu"), line.count("gpu_milli")
        if share > _WHOLE:
            raise line.error(f"gpu_milli: {share} is more than a GPU")
        models = tuple(model for model in line.cells["gpu_spec"].split("|") if model)
        self._shape = shape(
            {
                CPU: line.count("cpu_milli"),
                MEMORY: line.count("memory_mib") << _MIB_BITS,
                GPU: gpus * share,
            },
            {MODEL: models} if models else {},
        )
        self.qos = line.cells["qos"]
        self._priority = _PRIORITIES.get(self.qos.casefold(), 0)
        self.created_s = line.count("creation_time")
        deleted_s = line.count("deletion_time")
        self.ran = bool(line.cells["scheduled_time"])
        began_s = line.count("scheduled_time") if self.ran else deleted_s
        if deleted_s < began_s:
            raise line.error(f"deletion_time {deleted_s} is before scheduled_time {began_s}")
        self._duration_s = max(1, deleted_s - began_s)
        if self._duration_s > _LONGEST_S:
            raise line.error(f"it runs for {self._duration_s} s: are these times in seconds?")

    def pod(self, source: str, begin_s: int) -> Pod:
        """The pod, in a workload that begins at ``begin_s``."""
        return Pod(
            name=self.name,
            source=source,
            arrival_s=self.created_s - begin_s,
            duration_s=self._duration_s,
            shape=self._shape,
            priority=self._priority,
        )


def _node(line: Row) -> Node:
    model = line.cells["model"]
    return Node(
        name=line.name("sn"),
        allocatable={
            CPU: line.count("cpu_milli"),
            MEMORY: line.count("memory_mib") << _MIB_BITS,
            GPU: line.count("gpu") * _WHOLE,
            PODS: POD_LIMIT,
        },
        labels={MODEL: model} if model else {},
    )


def _kind(node: Node) -> tuple[str | int, ...]:
    """Sort key that groups equal nodes, so that each cluster gets its share of each kind."""
    size = (node.allocatable[name] for name in (GPU, CPU, MEMORY))
    return (node.labels.get(MODEL, ""), *size, node.name)


def _listed(paths: Sequence[Path]) -> str:
    return " and ".join(path.name for path in paths)
