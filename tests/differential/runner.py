"""Runs cases in concurrent batches on one federation, and reports their differences."""

import asyncio
import contextlib
import itertools
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace

from tests.differential.admission import serve_webhooks
from tests.differential.case_setup import (
    create_setup,
    ignore_status,
    is_cluster_ready,
    remove_setups,
)
from tests.differential.cases import SOURCE, Case, Variant
from tests.differential.comparison import Outcome, list_shortfalls, list_violations, summarize_pods
from tests.differential.federation import DifferentialFederation
from tests.differential.generator import LATE_OBJECTS, MAX_DELAY_S
from tests.differential.pod_history import PodHistory
from tests.differential.stand_ins import StandIns
from tests.differential.workloads import (
    KEYS,
    LATE_NAME,
    NAME,
    build_pod,
    build_workload,
    format_collection_path,
)
from tools.cluster.api import ApiError
from tools.federation import keep_stopped
from tools.polling import WaitTimeout, eventually

LIMIT_S = 150.0
"""The time that mcs gets to start or delete a workload, not counting outages.

With the federation's policy, two detours take at most 60 s, and the source's turn begins after at
most 30 s. The rest of the time is for the stand-ins and for a busy machine.
"""
QUIET_S = 15.0
"""The time without progress after which a workload counts as Pending.

kube-scheduler retries a pod within ten seconds of a change in the cluster.
"""
# Most workloads are on their way when the outage starts, and the others are created during it.
OUTAGE_STARTS_S = 0.7 * MAX_DELAY_S
# Agents notice a missing scheduler after 20 s. A new agent also has to wait for the old Lease.
OUTAGE_DURATIONS_S = {"scheduler": 25.0, "agent-c1": 5.0, "agent-c2": 5.0}
# Each `mcs why` reads the whole event log, which would starve the cases that are still running.
MAX_EXPLANATIONS = 10
_POLL_S = 1.0
_CONCURRENT_REQUESTS = 24


@dataclass
class Result:
    """The outcomes of a case.

    Attributes:
        wait_s: The time from the creation of the elected workload to the start of its last pod.
        evidence: The state of the pods when a difference was found, and the output of `mcs why`.
    """

    case: Case
    plain: Outcome = field(default_factory=Outcome)
    elected: Outcome = field(default_factory=Outcome)
    wait_s: float = 0.0
    differences: list[str] = field(default_factory=list)
    evidence: list[str] = field(default_factory=list)

    def __str__(self):
        rerun = f"make differential SEED={self.case.seed} FROM={self.case.number} CASES=1"
        return "\n".join(
            [
                f"DIFFERENCE: {'; '.join(self.differences)}",
                str(self.case),
                *(f"plain: {self.plain}", f"elected: {self.elected}"),
                *self.evidence,
                f"To run this case alone: {rerun}\n",
            ]
        )


class RunningVariant:
    """The workload of a variant, and the stand-ins that act on its pods."""

    def __init__(self, variant, planes, history):
        self._variant, self._history, self._api = variant, history, planes[SOURCE].api
        self._stand_ins = [StandIns(planes[name].api, variant, name) for name in variant.clusters]
        self._kind, self.namespace = variant.case.workload.kind, variant.namespace
        self._refusal = ""
        self._changed_s = time.monotonic()
        self.outcome = Outcome()

    async def create(self):
        path = format_collection_path("Pod", self.namespace)
        if self._kind != "Pod":
            workloads = format_collection_path(self._kind, self.namespace)
            # The dry run shows whether the API server will refuse the controller's pods.
            await self._try_create(f"{path}?dryRun=All", build_pod(self._variant))
            await self._try_create(workloads, build_workload(self._variant))
        else:
            await self._try_create(path, build_workload(self._variant))
        self._changed_s = time.monotonic()

    async def advance(self):
        """Run the stand-ins once, and update the outcome."""
        if self._must_resubmit():
            self._refusal = ""
            await self.create()
        for stand_ins in self._stand_ins:
            await stand_ins.reconcile(self._history.list_existing_pods(self.namespace))
        refusal = "" if self._must_resubmit() else self._refusal
        outcome = summarize_pods(self._history.list_pods(self.namespace), refusal)
        if self._stand_ins[0].has_grown_unknown_pool:
            outcome = replace(outcome, used_unknown_autoscaler=True)
        if outcome != self.outcome or self._is_plain_workload_on_its_way():
            self.outcome, self._changed_s = outcome, time.monotonic()

    def is_settled(self, since_s):
        """Return whether the outcome is final, or has not changed for long after `since_s`."""
        workload, outcome = self._variant.case.workload, self.outcome
        done = outcome.started if workload.exit_code is None else outcome.succeeded
        is_final = done >= workload.replicas or outcome.failed or outcome.refusal
        return is_final or time.monotonic() - max(self._changed_s, since_s) >= QUIET_S

    async def delete(self):
        path = f"{format_collection_path(self._kind, self.namespace)}/{NAME}"
        with ignore_status(404):
            await self._api.delete(path, {"propagationPolicy": "Background"})

    def _must_resubmit(self):
        """Return whether a bare member of a declared group was refused while the agent was down.

        Such a pod must not fall back to its source, so its user has to repeat the request.
        """
        is_member = self._variant.is_elected and self._variant.case.workload.group in {
            "gang",
            "one",
        }
        is_unreachable = f'failed calling webhook "proxypod.{KEYS.domain}"' in self._refusal
        return self._kind == "Pod" and is_member and is_unreachable

    def _is_plain_workload_on_its_way(self):
        """Return whether a plain workload waits for a controller, which may be slow under load."""
        if self._variant.is_elected:
            return False
        pods = self._history.list_existing_pods(self.namespace)
        return (
            not pods
            or self._stand_ins[0].is_scaling_up
            or any(pod.phase == "Pending" and not _is_blocked(pod) for pod in pods)
        )

    async def _try_create(self, path, manifest):
        try:
            await self._api.create(path, manifest)
        except ApiError as error:
            self._refusal = str(error)


class Runner:
    """Runs batches of cases on a started federation."""

    def __init__(self, federation, history):
        self._federation, self._planes, self._history = federation, federation.planes, history
        self._is_down, self._recovered_s = False, 0.0
        self._explanations = 0

    async def run_batch(self, cases):
        """Run cases that share an outage at the same time, and return their results."""
        setups = [
            (self._planes[cluster].api, variant, cluster)
            for variant in list_variants(cases)
            for cluster in variant.clusters
        ]
        await asyncio.gather(*itertools.starmap(create_setup, setups))
        for plane in self._planes.values():
            await eventually(lambda api=plane.api: is_cluster_ready(api), interval_s=_POLL_S)
        outage = self._cause_outage(cases[0].outage)
        *results, _ = await asyncio.gather(*map(self._run_case, cases), outage)
        await asyncio.gather(*(remove_setups(plane.api) for plane in self._planes.values()))
        return results

    async def _cause_outage(self, name):
        if not name:
            return
        await asyncio.sleep(OUTAGE_STARTS_S)
        agents = self._federation.agents
        process = agents.get(name.removeprefix("agent-"), self._federation.scheduler)
        self._is_down = True
        async with keep_stopped(process):
            await asyncio.sleep(OUTAGE_DURATIONS_S[name])
        self._is_down, self._recovered_s = False, time.monotonic()

    def _get_available_since_s(self):
        return time.monotonic() if self._is_down else self._recovered_s

    async def _wait_for(self, condition):
        """Poll a coroutine function until it is true, or until mcs has been up for `LIMIT_S`."""
        began_s = time.monotonic()

        async def is_over():
            since_s = max(began_s, self._get_available_since_s())
            return await condition() or time.monotonic() - since_s > LIMIT_S

        await eventually(is_over, interval_s=_POLL_S, timeout_s=3 * LIMIT_S)

    async def _run_case(self, case):
        result, workload = Result(case), case.workload
        plain, elected = (
            RunningVariant(variant, self._planes, self._history)
            for variant in list_variants([case])
        )
        await asyncio.sleep(case.delay_s)
        await asyncio.gather(plain.create(), elected.create())
        created_s = time.monotonic()

        async def is_decided():
            await plain.advance()
            await elected.advance()
            if elected.outcome.started > result.elected.started:
                result.wait_s = time.monotonic() - created_s
            result.plain, result.elected = plain.outcome, elected.outcome
            result.differences = list_shortfalls(workload, plain.outcome, elected.outcome)
            # Nothing creates a bare pod again after the API server has refused it.
            is_lost = workload.kind == "Pod" and elected.outcome.refusal
            return (
                plain.is_settled(0.0)
                and elected.is_settled(self._get_available_since_s())
                and (not result.differences or is_lost)
            )

        await self._wait_for(is_decided)
        if result.differences or list_violations(workload, result.elected):
            result.evidence = await self._collect_evidence(plain.namespace, elected.namespace)
        await asyncio.gather(plain.delete(), elected.delete())
        await self._check_deletion(result, elected.namespace)
        if result.differences:
            print(result, flush=True)  # noqa: T201
        return result

    async def _check_deletion(self, result, namespace):
        async def is_empty():
            return not self._history.list_existing_pods(namespace)

        await self._wait_for(is_empty)
        if not await is_empty():
            result.differences.append("pods are left after the deletion of the workload")
        # A pod can also start in a wrong place while it is being deleted.
        outcome = summarize_pods(self._history.list_pods(namespace), "")
        result.differences += list_violations(result.case.workload, outcome)
        if result.differences and not result.evidence:
            result.evidence = await self._collect_evidence(namespace)

    async def _collect_evidence(self, *namespaces):
        pods = [pod for namespace in namespaces for pod in self._history.list_pods(namespace)]
        evidence = [str(pod) for pod in pods]
        elected = [
            pod
            for pod in self._history.list_pods(namespaces[-1])
            if not pod.is_delegate
            and KEYS.elect_annotation in pod.manifest["metadata"]["annotations"]
        ]
        if elected and self._explanations < MAX_EXPLANATIONS:
            self._explanations += 1
            name = f"{namespaces[-1]}/{min(elected, key=lambda pod: pod.has_started).name}"
            evidence.append(await self._federation.mcs("why", name, "-o", "wide", check=False))
        return evidence


def _is_blocked(pod):
    """Return whether the source's schedulers have rejected a Pending pod, or ignore it."""
    name = pod.manifest["spec"]["schedulerName"]
    has_scheduler = name == "default-scheduler" or SOURCE in name
    is_rejected = pod.is_unschedulable and "nominatedNodeName" not in pod.manifest["status"]
    return is_rejected or not (has_scheduler or pod.node)


def list_variants(cases):
    return [Variant(case, is_elected) for case in cases for is_elected in (False, True)]


@contextlib.asynccontextmanager
async def start_runner(cases):
    """Start a federation that can run these cases, and yield it with a runner."""
    variants = list_variants(cases)
    # Each API request occupies a thread, and the default pool has only a few threads.
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(_CONCURRENT_REQUESTS))
    async with DifferentialFederation(variants) as federation, serve_webhooks(federation, variants):
        history = PodHistory(federation.planes)
        history.begin()
        try:
            yield federation, Runner(federation, history)
        finally:
            await asyncio.to_thread(history.end)


async def list_leftovers(federation):
    """Return the objects that mcs created for deleted workloads and does not remove in time."""
    leftovers = []

    async def is_clean():
        leftovers.clear()
        for cluster, plane in federation.planes.items():
            paths = ["/api/v1/pods?labelSelector=app", f"/apis/{KEYS.domain}/v1/delegatesets"]
            if cluster != SOURCE:
                paths.append(f"/api/v1/configmaps?fieldSelector=metadata.name={NAME}")
                late = f"fieldSelector=metadata.name={LATE_NAME}"
                paths += [f"/api/v1/{resource}?{late}" for resource in LATE_OBJECTS]
            for path in paths:
                namespaces = [item["metadata"]["namespace"] for item in await plane.api.items(path)]
                leftovers.extend(f"{cluster}: {path} in {name}" for name in namespaces)
        return not leftovers

    with contextlib.suppress(WaitTimeout):
        await eventually(is_clean, interval_s=5 * _POLL_S, timeout_s=LIMIT_S)
    return leftovers


def format_summary(results):
    """Return the number of cases for each pair of outcomes."""
    counts = Counter((result.plain.summary, result.elected.summary) for result in results)
    slowest = max(results, key=lambda result: result.wait_s)
    return "\n".join(
        [
            f"{len(results)} cases, {sum(bool(r.differences) for r in results)} with differences",
            *(f"{n:5}  plain {a}, elected {b}" for (a, b), n in sorted(counts.items())),
            f"The slowest start took {slowest.wait_s:.0f} s (case {slowest.case.number}).",
        ]
    )
