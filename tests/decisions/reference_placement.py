"""The reference implementation of placement: compares every pod with every node of every cluster.

It is slow and simple; the product's fast placement must give exactly the same result.
"""

import math
from datetime import datetime

import msgspec
import numpy as np

from mcs.decisions.capacity.node_fit import count_replicas, find_node_exclusion
from mcs.decisions.policies.auto import to_packing_policy
from mcs.decisions.policies.candidates import Candidates
from mcs.decisions.policies.cheapest import DEAREST
from mcs.decisions.policies.registry import parse_policy_or_default
from mcs.events.constraints import Constraints, Toleration
from mcs.events.decisions import Fits, Insufficient
from mcs.projections.nodes import NodeState
from mcs.quantities import MAX_AMOUNT, PODS, add
from tests.log_builder import excluded

GPU = "nvidia.com/gpu"
HOMEBOUND = ("PersistentVolumeClaim",)


def only(term):
    """Return the constraints of a pod that requires this term and tolerates every taint."""
    return Constraints(affinity=(term,), tolerations=(Toleration(operator="Exists"),))


def most_common(words):
    return min(words, key=lambda word: (-words.count(word), word))


class ReferencePlacement:
    """One cycle of the reference implementation.

    Attributes:
        placed: The cluster and node of each placed pod, by UID.
        victims: The pods that each placed pod preempts, by UID.
        reasons: The verdicts for each waiting pod, by UID.
    """

    def __init__(self, state):
        self.state, self.booked = state, {}
        self.nodes = real = state.inventory.nodes
        self.placed, self.victims, self.reasons = {}, {}, {}
        members = state.membership.members
        targets = [members[name] for name in sorted(members)]
        self.targets = [m for m in targets if not m.removed and "target" in m.roles]
        self.tenants = {each.name: [*self.list_pods(each.name)] for each in self.targets}
        waiting = [state.backlog.proxies[uid] for _, _, uid in state.backlog.queue.waiting]
        eligible = [proxy for proxy in waiting if self.source_is_available(proxy)]
        growing = self.prospects()
        everywhere = self.targets
        for proxy in eligible:
            responsive = [m for m in everywhere if m.name == proxy.source or not self.is_silent(m)]
            for self.targets in responsive, everywhere:
                if proxy.uid not in self.placed:
                    self.place(proxy)
                if proxy.uid not in self.placed:
                    self.preempt(proxy)
                if proxy.uid not in self.placed and self.has_waited(proxy):
                    self.nodes = growing
                    self.place(proxy)
                    self.nodes = real
        for proxy in eligible:
            if proxy.uid not in self.placed:
                self.reasons[proxy.uid] = self.verdicts(proxy)

    def is_silent(self, member):
        silence_s = (self.state.elapsed_ms - member.last_seen_ms) / 1000
        lost_s = self.state.policy.lost_after_s
        return silence_s > lost_s or silence_s > max(12, 0.3 * lost_s)

    def source_is_available(self, proxy):
        home = self.state.membership.members.get(proxy.source)
        return home is not None and not (home.lost or home.removed or home.removing)

    def prospects(self):
        """Return the nodes that can still be added to the pools that are not backed off."""
        found = {}
        for (cluster, name), pool in self.state.inventory.prospects.pools.items():
            rest = self.state.rests.known.get(f"{cluster}/+{name}/")
            if rest is not None and rest.until_ms > self.state.elapsed_ms:
                continue
            count = max(0, pool.seen.limit - pool.seen.nodes) if pool.seen.limit else 1
            names = [f"+{name}/{number}" for number in range(1, 101)]
            booked = [each for each in names if self.state.inventory.get_used(cluster, each)]
            for each in [*booked, *(each for each in names if each not in booked)][:count]:
                found.setdefault(cluster, {})[each] = self.new_node(cluster, pool, each)
        return found

    def find_backed_off_pools(self, cluster, proxy):
        """Return the pools that would scale up for a pod if they were not backed off."""
        state = self.state
        for key, rest in state.rests.known.items():
            where, name, _ = key.split("/")
            pool = state.inventory.prospects.pools.get((where, name[1:]))
            if where != cluster or rest.until_ms <= state.elapsed_ms or pool is None:
                continue
            node = self.new_node(cluster, pool, "")
            if (
                not find_node_exclusion(proxy.constraints, node)
                and count_replicas(proxy.requests, node, {})[0]
            ):
                yield name[1:], rest

    def new_node(self, cluster, pool, name):
        return NodeState(
            cluster=cluster,
            name=name,
            allocatable=pool.seen.allocatable,
            labels=pool.seen.labels,
            taints=pool.seen.taints,
            ready=True,
            cordoned=False,
            pool=pool.seen.name,
        )

    def has_waited(self, proxy):
        created_s = datetime.fromisoformat(proxy.created).timestamp()
        after_s = self.state.policy.grow_after_s
        return not after_s or self.state.now_ns // 10**9 - created_s >= after_s

    def place(self, proxy):
        fitting = [m for m in self.targets if self.verdict(proxy, m) == Fits()]
        if not fitting:
            return
        policy, candidates = (
            parse_policy_or_default(self.state.policy.score),
            self.candidates(proxy, fitting),
        )
        is_real = self.nodes is self.state.inventory.nodes
        packing = to_packing_policy(policy) if is_real and proxy.requests.get(GPU) else None
        if packing is not None:
            free = np.array([self.find_tightest_node(proxy, each.name)[0] for each in fitting])
            policy, candidates = (
                packing,
                msgspec.structs.replace(candidates, free_accelerators=free),
            )
        scores = policy.score(candidates, proxy.requests)
        if proxy.constraints.preferred:
            scores = policy.scale(scores)
            scores = scores + [10 * self.preference(proxy, each.name) for each in fitting]
        best = fitting[int(np.argmax(scores))].name
        replica_counts = self.replica_counts(proxy, best)
        fitting = [name for name, count in replica_counts.items() if count > 0]
        if is_real:
            weight = self.preference(proxy, best)
            fitting = [n for n in fitting if self.weigh(proxy, [self.nodes[best][n]]) == weight]
        sign = -1 if is_real else 1
        node = min(fitting, key=lambda name: (sign * replica_counts[name], name))
        self.book(
            proxy, best, self.find_tightest_node(proxy, best, fitting)[2] if packing else node
        )

    def find_tightest_node(self, proxy, cluster, among=None):
        """Return the free GPUs, the replicas and the name of the fullest node that has room."""
        nodes = self.nodes[cluster]
        return min(
            (nodes[name].allocatable[GPU] - self.used(cluster, name).get(GPU, 0), count, name)
            for name, count in self.replica_counts(proxy, cluster).items()
            if count > 0 and (among is None or name in among)
        )

    def book(self, proxy, cluster, node):
        self.placed[proxy.uid] = (cluster, node)
        before = self.booked.get((cluster, node), {})
        self.booked[cluster, node] = add(add(before, proxy.requests), {PODS: 1})

    def preempt(self, proxy):
        """Reserve the node with the lowest-priority victims, and then the fewest victims."""
        offers = []
        for member in self.targets:
            priority, *rules = self.resolve_priority(proxy.needs, member.name)
            rules += self.resolve_priority(proxy.needs, proxy.source)
            if "Never" in rules or member.removing or self.cluster_verdict(proxy, member):
                continue
            lower = [pod for pod in self.tenants[member.name] if pod[0] < priority]
            for name, node in self.nodes.get(member.name, {}).items():
                if lower and not find_node_exclusion(proxy.constraints, node):
                    there = [pod for pod in lower if pod[3] == name]
                    for gone, more in self.find_victims(node, member.name, there, proxy.requests):
                        highest = max((each[0] for each in more), default=-math.inf)
                        ids = tuple(each[1] for each in gone + more)
                        offers.append((highest, len(more), member.name, name, ids))
        if offers:
            _, _, cluster, name, ids = min(offers)
            self.book(proxy, cluster, name)
            if ids:
                self.victims[proxy.uid] = ids

    def find_victims(self, node, cluster, lower, requests):
        """Return the victims of earlier pods on a node, and the additional victims of this pod.

        There is no result if the pod does not fit even after preemption.
        """
        others = self.used(cluster, node.name)
        for _, _, theirs, _ in lower:
            others = add(others, {PODS: -1} | {name: -n for name, n in theirs.items()})
        asked = {name: n for name, n in requests.items() if n > 0} | {PODS: 1}

        def fits(used):
            offered = {PODS: 110} | node.allocatable
            return all(used.get(name, 0) <= offered.get(name, 0) for name in asked)

        lower = sorted(lower, key=lambda pod: (-pod[0], pod[1]))

        def staying(used, pods):
            stay = []
            for each in pods:
                more = add(add(used, each[2]), {PODS: 1})
                if fits(more):
                    used = more
                    stay.append(each)
            return stay

        if fits(others) and fits(add(others, asked)):
            before = staying(others, lower)
            after = staying(add(others, asked), before)
            yield (
                [each for each in lower if each not in before],
                [each for each in before if each not in after],
            )

    def list_pods(self, cluster):
        """Return the priority, id, requests and node of each pod in a cluster."""
        state = self.state
        for key, charge in state.inventory.allocations.items():
            if charge.cluster != cluster:
                continue
            placement = state.ledger.placements.get(key)
            proxy = state.backlog.proxies.get(placement.uid) if placement else None
            if proxy is not None and placement.live:
                yield (
                    self.resolve_priority(proxy.needs, cluster)[0],
                    key,
                    charge.requests,
                    charge.node,
                )
            elif "/" in key:
                uid = key.removeprefix(f"{cluster}/")
                *_, priority = state.inventory.pods.get(state.inventory.usage[cluster], uid)
                yield priority, uid, charge.requests, charge.node

    def resolve_priority(self, needs, cluster):
        """Return the priority and the flags of the pods' PriorityClass in a cluster."""
        for need in needs:
            if need.kind == "PriorityClass":
                known = self.objects(cluster, "").get(f"PriorityClass/{need.name}")
                value, *rules = known.value.split(";") if known else ["0"]
                return int(value), *rules
        return (0,)

    def preference(self, proxy, cluster):
        """Return the weight of the best node with room. Prospective nodes count together."""
        nodes = self.nodes[cluster]
        if self.nodes is not self.state.inventory.nodes:
            return self.weigh(proxy, nodes.values())
        counts = self.replica_counts(proxy, cluster)
        return max(self.weigh(proxy, [nodes[name]]) for name in counts if counts[name] > 0)

    def weigh(self, proxy, nodes):
        """Return the total weight of the preferred terms that match a usable node."""
        usable = [node for node in nodes if not find_node_exclusion(proxy.constraints, node)]
        return sum(
            each.weight
            for each in proxy.constraints.preferred
            if any(not find_node_exclusion(only(each.term), node) for node in usable)
        )

    def verdicts(self, proxy):
        found = {member.name: self.verdict(proxy, member) for member in self.targets}
        names = [member.name for member in self.targets]
        if proxy.source not in names and any(need.kind in HOMEBOUND for need in proxy.needs):
            found[proxy.source] = excluded("not-a-target-cluster")
        for member in self.targets:
            if found[member.name] != Fits() and not self.cluster_verdict(proxy, member):
                for name, rest in self.find_backed_off_pools(member.name, proxy):
                    found[member.name] = excluded("backing-off", f"pool {name}: {rest.reason}")
        if proxy.pinned_to and proxy.pinned_to not in found:
            found[proxy.pinned_to] = excluded("no-such-target-cluster")
        return found

    def verdict(self, proxy, member):
        if why := self.cluster_verdict(proxy, member):
            return why
        nodes = self.nodes.get(member.name, {})
        bars = [
            bar for node in nodes.values() if (bar := find_node_exclusion(proxy.constraints, node))
        ]
        replica_counts = self.replica_counts(proxy, member.name)
        if self.total(proxy, member.name) > 0:
            return excluded("cluster-removed") if member.removing else Fits()
        if not replica_counts:
            return most_common(bars) if bars else excluded("no-nodes")
        large = [
            name for name in replica_counts if count_replicas(proxy.requests, nodes[name], {})[0]
        ]
        if not large:
            offers = [{PODS: 110} | nodes[name].allocatable for name in replica_counts]
            too_small = {
                name: sum(offer.get(name, 0) < amount for offer in offers)
                for name, amount in (proxy.requests | {PODS: 1}).items()
            }
            resource = min(too_small, key=lambda name: (-too_small[name], name != GPU, name))
            return Insufficient(resource=resource, exceeds_nodes=True)
        recorded = self.state.backlog.get_recorded_verdicts(proxy).get(member.name)
        if isinstance(recorded, Insufficient):
            # A verdict keeps its resource while at least half of the nodes lack that resource.
            resource = recorded.resource
            amount = (proxy.requests | {PODS: 1}).get(resource, 0)
            free = (
                nodes[name].allocatable.get(resource, 0)
                - self.used_amount(member.name, nodes[name], resource)
                for name in large
            )
            if 2 * sum(each < amount for each in free) >= len(large):
                return Insufficient(resource=resource)
        limits = [
            count_replicas(proxy.requests, nodes[name], self.used(member.name, name))[1]
            for name in large
            if replica_counts[name] == 0
        ]
        return Insufficient(
            resource=most_common(limits) if limits else self.overcommitted(proxy, member.name)[1]
        )

    def cluster_verdict(self, proxy, member):
        home = self.state.membership.members[proxy.source]
        if proxy.problem:
            return excluded("invalid-pod", proxy.problem)
        if proxy.pinned_to and proxy.pinned_to != member.name:
            return excluded("pinned-elsewhere", proxy.pinned_to)
        for shut, why in (
            (member.lost, "cluster-lost"),
            (member.left, "agent-stopped"),
            (member.cordoned, "cluster-cordoned"),
            (not member.is_capacity_known, "capacity-not-known-yet"),
            (home.cordons.get(member.name), "virtual-node-cordoned"),
        ):
            if shut:
                return excluded(why)
        if why := self.reference_verdict(proxy, member.name):
            return why
        backoff = proxy.backoff.get(member.name)
        resting = (
            backoff is not None
            and self.state.elapsed_ms < backoff.until_ms
            and self.last_change(member.name, proxy.namespace) <= backoff.known_objects
        )
        return excluded("backing-off", backoff.reason) if resting else None

    def objects(self, cluster, namespace):
        places = self.state.objects.clusters.get(cluster, {})
        return places[namespace].objects if namespace in places else {}

    def last_change(self, cluster, namespace):
        places = self.state.objects.clusters.get(cluster, {})
        return max((places[n].changed for n in ("", namespace) if n in places), default=0)

    def reference_verdict(self, proxy, cluster):
        space = proxy.namespace
        here = self.objects(cluster, space)
        if f"Namespace/{space}" not in here:
            return excluded("namespace-not-enabled", space)
        label = f"from.multicluster-scheduler/{proxy.source}=enabled"

        def is_open(known):
            return cluster == proxy.source or known.value in {"ALL", proxy.source}

        if not is_open(here[f"Namespace/{space}"]):
            return excluded("source-not-accepted", f"kubectl label namespace {space} {label}")
        if proxy.missing:
            lacked = proxy.missing[0]
            text = f"{lacked.kind} {space}/{lacked.name} of {proxy.source}"
            return excluded("missing-in-its-own-cluster", text)
        for need in proxy.needs:
            known = here.get(f"{need.kind}/{need.name}")
            text = f"{need.kind} {space}/{need.name}"
            if need.kind == "PriorityClass":
                if f"PriorityClass/{need.name}" not in self.objects(cluster, ""):
                    return excluded("missing-object", f"PriorityClass {need.name}")
            elif need.kind == "ServiceAccount":
                if known is None:
                    return excluded("missing-object", text)
                if not is_open(known):
                    command = (
                        f"kubectl --namespace {space} label serviceaccount {need.name} {label}"
                    )
                    return excluded("source-not-accepted", command)
            elif cluster != proxy.source and (known is None or not is_open(known)):
                return excluded("claim-of-another-cluster", f"{text} of {proxy.source}")
        return None

    def used(self, cluster, node):
        used = self.state.inventory.get_used(cluster, node)
        return add(used, self.booked.get((cluster, node), {}))

    def replica_counts(self, proxy, cluster):
        return {
            name: count_replicas(proxy.requests, node, self.used(cluster, name))[0]
            for name, node in self.nodes.get(cluster, {}).items()
            if not find_node_exclusion(proxy.constraints, node)
        }

    def total(self, proxy, cluster):
        return (
            sum(self.replica_counts(proxy, cluster).values())
            - self.overcommitted(proxy, cluster)[0]
        )

    def overcommitted(self, proxy, cluster):
        asked = {name: n for name, n in proxy.requests.items() if n > 0} | {PODS: 1}
        pods, most = 0, (0, "")
        if self.nodes is not self.state.inventory.nodes:
            return pods, ""
        for debt in self.state.inventory.list_overcommitments(cluster):
            counts = [(-(-debt[name] // asked[name]), name) for name in asked if name in debt]
            if counts:
                pods += max(counts)[0]
                most = max(most, *counts)
        return pods, most[1]

    def candidates(self, proxy, members):
        names = tuple(member.name for member in members)
        totals, free = {}, {}
        resources = dict.fromkeys(
            (
                PODS,
                *(r for name in names for n in self.schedulable_nodes(name) for r in n.allocatable),
            )
        )
        for resource in resources:
            default = 110 if resource == PODS else 0
            totals[resource] = column(
                sum(
                    node.allocatable.get(resource, default) for node in self.schedulable_nodes(name)
                )
                for name in names
            )
            free[resource] = column(
                sum(
                    max(
                        0,
                        node.allocatable.get(resource, default)
                        - self.used_amount(name, node, resource),
                    )
                    for node in self.schedulable_nodes(name)
                )
                for name in names
            )
        totals_of = column(self.total(proxy, name) for name in names)
        return Candidates(
            names=names,
            source=proxy.source,
            replicas=totals_of,
            totals=totals,
            free=free,
            price=self.price,
        )

    def price(self, cluster):
        """Return a cluster's price in thousandths, for the price formats that the tests use."""
        thousandths = {"0.5": 500, "3": 3000, "much": DEAREST}
        nodes = self.nodes.get(cluster, {}).values()
        return min((thousandths.get(node.labels.get("price"), 0) for node in nodes), default=0)

    def used_amount(self, cluster, node, resource):
        return self.used(cluster, node.name).get(resource, 0)

    def schedulable_nodes(self, cluster):
        nodes = self.nodes.get(cluster, {}).values()
        return [node for node in nodes if node.ready and not node.cordoned]


def column(amounts):
    return np.array([min(amount, MAX_AMOUNT) for amount in amounts], np.int64)
