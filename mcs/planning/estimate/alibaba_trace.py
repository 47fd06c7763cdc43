"""Reader for the node and pod lists of Alibaba's GPU cluster trace of 2023.

The format is that of cluster-trace-gpu-v2023 at github.com/alibaba/clusterdata, which is the trace
used by Weng et al., "Beware of Fragmentation" (USENIX ATC 2023). It consists of CSV files with a
header:

    openb_node_list_*.csv   sn, cpu_milli, memory_mib, gpu, model
    openb_pod_list_*.csv    name, cpu_milli, memory_mib, num_gpu, gpu_milli, gpu_spec, qos,
                            pod_phase, creation_time, deletion_time, scheduled_time (seconds)

As an extension, the pod list may have the column `group`. Pods with the same value form a gang.

Both lists may also have the column `cluster`. Without it, the reader distributes the nodes over
several clusters and gives each pod a random source cluster. The workload's notes list all such
approximations. The pods of the published trace use only about 1% of its capacity, so that trace
needs an option such as `--load 300`.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from mcs.errors import BadSettings
from mcs.kubernetes.pods.pod_groups import MAX_GROUP_SIZE
from mcs.planning.estimate.csv_table import CsvRow, count_lines, read_csv_table
from mcs.planning.estimate.trace_clusters import (
    CLUSTER_COLUMNS,
    ClusterColumn,
    TraceClusters,
    choose_clusters,
)
from mcs.planning.limits import MAX_NODES, MAX_PODS, MAX_SPAN_S, MAX_YEARS, check_limit
from mcs.planning.statistics import GPU_MILLI, MILLI_PER_GPU
from mcs.planning.workload import (
    MAX_PODS_PER_NODE,
    ClusterDefinition,
    Node,
    PodShape,
    SimulatedWorkload,
    WorkloadPod,
    create_pod_shape,
    create_seeded_generator,
)
from mcs.quantities import CPU, MEMORY, PODS

GPU_MODEL_LABEL: Final = "alibabacloud.com/gpu-card-model"

NODE_COLUMNS: Final = ("sn", "cpu_milli", "memory_mib", "gpu", "model")
POD_COLUMNS: Final = (
    *("name", "cpu_milli", "memory_mib", "num_gpu", "gpu_milli", "gpu_spec", "qos"),
    *("creation_time", "deletion_time", "scheduled_time"),
)
GROUP_COLUMN: Final = "group"
_PRIORITIES: Final = {"ls": 3, "guaranteed": 2, "burstable": 1, "be": 0}
_NODE_LIST: Final = "a list of nodes"
_TABLE_KINDS: Final = {_NODE_LIST: NODE_COLUMNS, "a list of pods": POD_COLUMNS}
_MAX_MIB: Final = 256
_MAX_LINES: Final = MAX_PODS + MAX_NODES
_MIB_BITS: Final = 20
_ROWS_PER_PROGRESS_REPORT: Final = 1000


def read_alibaba_trace(
    paths: Sequence[Path],
    *,
    clusters: int | None,
    seed: int,
    limit: int | None = None,
    progress: Callable[[int, int], None] = lambda _done, _total: None,
) -> SimulatedWorkload:
    """Read a workload from the CSV files of a trace.

    Args:
        paths: The files, in any order. Each is a list of nodes or a list of pods.
        clusters: The number of clusters to distribute the nodes over, or None for the clusters
            that the files name.
        seed: The seed for choosing each pod's source cluster.
        limit: The maximum number of pods to use, or None for all. A gang is never cut in two.
        progress: A function that receives the number of rows read and the total number of lines.

    Raises:
        BadSettings: A file cannot be read or is invalid, or the files together exceed a limit.
    """
    lines = _count_lines_within_limits(paths)
    nodes: list[tuple[Node, str]] = []
    node_clusters, pod_clusters = ClusterColumn(), ClusterColumn()
    pods: list[_PodRecord] = []
    notes: list[str] = []
    seen: dict[tuple[str, str], Path] = {}
    shapes: dict[PodShape, PodShape] = {}
    for path in paths:
        table = read_csv_table(path, _TABLE_KINDS, optional=(GROUP_COLUMN, *CLUSTER_COLUMNS))
        key = _TABLE_KINDS[table.kind][0]
        for row in table.rows:
            name = row.get_text(key)
            if other := seen.get((key, name)):
                raise row.build_error(
                    f"duplicate name {name}, which is also in {other}: pass each file once, and "
                    f"give each row a unique {key}"
                )
            seen[key, name] = path
            if len(seen) % _ROWS_PER_PROGRESS_REPORT == 0:
                progress(len(seen), lines)
            if table.kind == _NODE_LIST:
                nodes.append((_parse_node(row), node_clusters.read(row)))
            else:
                pods.append(_PodRecord(row, shapes, pod_clusters))
        notes += [
            f"Left out: {path.name} line {line}, which is a total." for line in table.total_lines
        ]
    check_limit(len(nodes), MAX_NODES, "the files list {} nodes", "use a part of the trace")
    check_limit(len(pods), MAX_PODS, "the files list {} pods", "use a part of the trace")
    if not nodes or not pods:
        missing = "nodes" if not nodes else "pods"
        raise BadSettings(
            f"no {missing} in {_join_names(paths)}: pass both a list of nodes and a list of pods"
        )
    chosen = choose_clusters(node_clusters, pod_clusters, clusters, seed)
    if len(nodes) < (count := len(chosen.names)):
        raise BadSettings(
            f"{len(nodes)} nodes in {_join_names(paths)} are too few for {count} clusters: "
            f"pass --clusters {len(nodes)} or less"
        )
    if not any(pod.ran for pod in pods):
        raise BadSettings(
            f"no pod in {_join_names(paths)} has a scheduled_time, so no run time is known: set "
            "scheduled_time to the time at which each pod started"
        )
    workload = _build_workload(
        nodes, pods, clusters=chosen, seed=seed, limit=limit, name=_join_names(paths)
    )
    return replace(workload, notes=(*workload.notes, *notes))


def _count_lines_within_limits(paths: Sequence[Path]) -> int:
    """Count the lines of all files without parsing them, and refuse files that are too large."""
    remedy = "use a part of the trace"
    # The reader reports a missing file later, with the cause.
    size = sum(path.stat().st_size for path in paths if path.exists())
    check_limit(math.ceil(size / (1 << _MIB_BITS)), _MAX_MIB, "the files have {} MiB", remedy)
    lines = sum(map(count_lines, paths))
    check_limit(lines, _MAX_LINES, "the files have {} lines", remedy)
    return lines


def _build_workload(
    nodes: list[tuple[Node, str]],
    rows: list[_PodRecord],
    *,
    clusters: TraceClusters,
    seed: int,
    limit: int | None,
    name: str,
) -> SimulatedWorkload:
    names = clusters.names
    by_cluster: dict[str, list[Node]] = {cluster: [] for cluster in names}
    sorted_nodes = sorted(nodes, key=lambda each: _get_node_sort_key(each[0]))
    for number, (node, value) in enumerate(sorted_nodes):
        by_cluster[clusters.by_value.get(value, names[number % len(names)])].append(node)
    ran = sorted((row for row in rows if row.ran), key=lambda row: (row.created_s, row.name))
    taken = ran[:limit]
    groups = {row.group for row in taken if row.group}
    taken += [row for row in ran[len(taken) :] if row.group in groups]
    begin_s = taken[0].created_s
    if taken[-1].created_s - begin_s > MAX_SPAN_S:
        raise BadSettings(
            f"{name}: {taken[0].name} was created at {begin_s} s, {taken[-1].name} at "
            f"{taken[-1].created_s} s, more than {MAX_YEARS} years later: correct the "
            "creation_time of one of these pods"
        )
    pods = _create_pods(taken, clusters, seed)
    never_ran = len(rows) - len(ran)
    notes = [
        clusters.note,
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
        notes.append(
            f"Left out: {skipped} that never ran in the trace (no duration). With this extra "
            "demand, waits could be longer, and more nodes could be needed."
        )
    if len(taken) < len(ran):
        notes.append(f"Only the first {len(taken)} of {len(ran)} pods are simulated.")
    return SimulatedWorkload(
        name=name,
        clusters=tuple(
            ClusterDefinition(name=cluster, nodes=tuple(by_cluster[cluster])) for cluster in names
        ),
        pods=pods,
        notes=tuple(notes),
    )


def _create_pods(
    rows: Sequence[_PodRecord], clusters: TraceClusters, seed: int
) -> tuple[WorkloadPod, ...]:
    """Convert rows, which are sorted by creation time, to pods in their source clusters."""
    sizes = Counter(row.group for row in rows if row.group)
    for group, size in sizes.most_common(1):
        check_limit(size, MAX_GROUP_SIZE, f"group {group} has {{}} pods", "split the group")
    random = create_seeded_generator("alibaba", seed)
    # All members of a gang are created in the same cluster.
    sources = {group: random.choice(clusters.names) for group in sizes}
    first_members: dict[str, _PodRecord] = {}
    pods = []
    for row in rows:
        named = clusters.by_value.get(row.cluster)
        first = first_members.setdefault(row.group, row)
        if named and row.group and first.cluster != row.cluster:
            raise BadSettings(
                f"group {row.group} has {first.name} in cluster {first.cluster} and {row.name} in "
                f"cluster {row.cluster}: give the pods one cluster, or separate groups"
            )
        source = named or sources.get(row.group) or random.choice(clusters.names)
        pods.append(row.to_pod(source, rows[0].created_s, sizes[row.group]))
    return tuple(pods)


class _PodRecord:
    """A validated row of the trace's pod list."""

    def __init__(
        self, line: CsvRow, shapes: dict[PodShape, PodShape], clusters: ClusterColumn
    ) -> None:
        """Parse a row. `shapes` is a cache that lets pods with equal shapes share one object."""
        self.name = line.get_text("name")
        self.group = _get_optional_text(line, GROUP_COLUMN)
        models = tuple(filter(None, _get_optional_text(line, "gpu_spec").split("|")))
        shape = create_pod_shape(
            {
                CPU: line.get_number("cpu_milli"),
                MEMORY: line.get_number("memory_mib") << _MIB_BITS,
                GPU_MILLI: _parse_gpu_request(line),
            },
            {GPU_MODEL_LABEL: models} if models else {},
        )
        self._shape = shapes.setdefault(shape, shape)
        self.qos = line.cells["qos"]
        self._priority = _PRIORITIES.get(self.qos.casefold(), 0)
        self.created_s = line.get_number("creation_time")
        deleted_s = line.get_number("deletion_time")
        self.ran = bool(_get_optional_text(line, "scheduled_time"))
        self.cluster = clusters.read(line) if self.ran else ""
        began_s = line.get_number("scheduled_time") if self.ran else deleted_s
        if deleted_s < began_s:
            raise line.build_error(f"deletion_time {deleted_s} is before scheduled_time {began_s}")
        if self.ran and began_s < self.created_s:
            raise line.build_error(
                f"scheduled_time {began_s} is before creation_time {self.created_s}"
            )
        self._duration_s = max(1, deleted_s - began_s)
        if self._duration_s > MAX_SPAN_S:
            raise line.build_error(
                f"the pod runs for {self._duration_s} s: check that times are in seconds"
            )

    def to_pod(self, source: str, begin_s: int, group_size: int) -> WorkloadPod:
        """Convert the row to a workload pod, whose arrival time is relative to `begin_s`."""
        return WorkloadPod(
            name=self.name,
            source=source,
            arrival_s=self.created_s - begin_s,
            duration_s=self._duration_s,
            shape=self._shape,
            priority=self._priority,
            group=self.group,
            group_size=group_size,
        )


def _parse_gpu_request(line: CsvRow) -> int:
    """Return the thousandths of a GPU that a pod requests.

    According to the publisher, `gpu_milli` describes a share only if `num_gpu` is 1. In the
    published files, it is 0 for pods without GPUs, and 1000 for pods with several GPUs.
    """
    gpus, share = line.get_number("num_gpu"), line.get_number("gpu_milli")
    if share > MILLI_PER_GPU:
        raise line.build_error(f"gpu_milli: {share} is more than one GPU (1000)")
    if (gpus == 0) != (share == 0) or (gpus > 1 and share < MILLI_PER_GPU):
        raise line.build_error(
            f"num_gpu {gpus} contradicts gpu_milli {share}: set gpu_milli to 1000 for whole GPUs, "
            "to 1 to 999 for a share of one GPU, and to 0 if num_gpu is 0"
        )
    return gpus * share


def _get_optional_text(line: CsvRow, column: str) -> str:
    """Return the text of a cell, or "" for `nan`, which the publisher documents as no value."""
    text = line.cells.get(column, "")
    return "" if text.casefold() == "nan" else text


def _parse_node(line: CsvRow) -> Node:
    model = _get_optional_text(line, "model")
    return Node(
        name=line.get_text("sn"),
        allocatable={
            CPU: line.get_number("cpu_milli"),
            MEMORY: line.get_number("memory_mib") << _MIB_BITS,
            GPU_MILLI: line.get_number("gpu") * MILLI_PER_GPU,
            PODS: MAX_PODS_PER_NODE,
        },
        labels={GPU_MODEL_LABEL: model} if model else {},
    )


def _get_node_sort_key(node: Node) -> tuple[str | int, ...]:
    """Return a key that sorts identical nodes together, so they spread evenly over the clusters."""
    size = (node.allocatable[name] for name in (GPU_MILLI, CPU, MEMORY))
    return (node.labels.get(GPU_MODEL_LABEL, ""), *size, node.name)


def _join_names(paths: Sequence[Path]) -> str:
    return " and ".join(path.name for path in paths)
