"""Adds a note to a dry run if pods that connect to each other would run in different clusters."""

from __future__ import annotations

from collections import ChainMap, defaultdict
from collections.abc import Iterator, Sequence

import msgspec

from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.pods.inferred_groups import find_workload_name
from mcs.kubernetes.pods.peer_addresses import find_peer_group_name
from mcs.planning.ask.new_pods import NewPods


def note_split_peers(templates: Sequence[NewPods]) -> None:
    """Add a note to each template whose pods would start apart from their peers."""
    clusters: defaultdict[tuple[str, str], set[str]] = defaultdict(set)
    starts = [dict.fromkeys(_list_peer_starts(new)) for new in templates]
    for new, pairs in zip(templates, starts, strict=True):
        for name, cluster in pairs:
            clusters[new.template.namespace, name].add(cluster)
    for new, pairs in zip(templates, starts, strict=True):
        used = max((clusters[new.template.namespace, n] for n, _ in pairs), key=len, default=set())
        if len(used) > 1:
            new.notes.append(
                f"pods that may address each other would run in different clusters "
                f"({', '.join(sorted(used))}). To keep them together, elect all of them and give "
                "them the same group and group-size annotations, without group-placement: spread"
            )


def _list_peer_starts(new: NewPods) -> Iterator[tuple[str, str]]:
    """Yield the peer group's name and the cluster of each pod that has peers and would start.

    Unlike the pod's group, the name does not depend on annotations or on election.
    """
    if not new.starts:
        return
    template = new.template
    manifest = msgspec.json.encode({"metadata": template.metadata, "spec": template.spec})
    pod = msgspec.json.decode(manifest, type=Pod)
    # The replicas of a StatefulSet form no group, but may still use each other's DNS names.
    by_address = find_peer_group_name(pod, template.spec) or (pod.spec.subdomain and template.name)
    for index, proxy in enumerate(new.pods):
        labels = ChainMap(dict(template.get_variant(index).labels), pod.metadata.labels or {})
        if proxy.uid in new.starts and (name := find_workload_name(labels, {}) or by_address):
            yield name, new.starts[proxy.uid].cluster
