"""The part of `bench.page` that measures the web UI's table of pods.

The real scheduler code places the pods in 20 clusters. Half of the pods belong to Jobs of 100 pods,
and each remaining pod is its own workload. One pod in 20 stays Pending. A browser stays connected
and the log changes ten times a second, so the server keeps rebuilding its table.

Searches and pages are timed as HTTP requests, and in Chromium from the input to the drawn rows. The
baseline is a plain Python search of all pod names, followed by sorting the matches.
"""

from __future__ import annotations

import asyncio
import contextlib
import random
import time
from collections.abc import Callable
from typing import Final

import msgspec

from bench.cycles import InMemoryScheduler
from bench.observation_writer import (
    ObservationWriter,
    build_proxy_observed,
    make_cluster_names,
    split_into_chunks,
)
from bench.report import Report, median, percentile, print_progress
from bench.shapes import GIB, PodShape, make_node_name
from bench.web_client import (
    WebClient,
    discard_updates,
    get,
    measure_ms,
    start_web_ui,
    store,
    stream_updates,
)
from mcs.adapters.nats.event_log import JetStream, connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.events import subjects
from mcs.events.constraints import Constraints
from mcs.events.decisions import PodPlaced
from mcs.events.observations import DelegateObserved, NodeObserved, Phase, ProxyObserved
from mcs.ports import StoredMessage
from mcs.testing.nats_server import embedded_server
from tools.installation.browser import launch_browser

_CLUSTERS: Final = make_cluster_names(20)
_PODS_PER_NODE: Final = 50
_PODS_PER_JOB: Final = 100
_PODS_PER_CYCLE: Final = 500
_CHANGE_INTERVAL_S: Final = 0.1
_SMALL: Final = PodShape({"cpu": 1000, "memory": GIB}, Constraints())
_TOO_LARGE: Final = PodShape({"cpu": 1000, "nvidia.com/gpu": 16}, Constraints())
_SORT_FIELDS: Final = ("name", "-created", "status", "-cpu", "node")

_CURRENT_RESULTS: Final = '[data-results="pods"][aria-busy="false"]'
# This script measures the time inside the browser page, so that the measurement does not include
# the delays of Playwright.
_TIME_INPUT: Final = """async (element, [text, selector]) => {
  const began = performance.now();
  if (text === null) {
    element.click();
  } else {
    element.value = text;
    element.dispatchEvent(new Event("input", { bubbles: true }));
  }
  while (!document.querySelector(selector)) {
    if (performance.now() - began > 60000) throw new Error(`${selector} did not appear`);
    await new Promise(requestAnimationFrame);
  }
  await new Promise(requestAnimationFrame);
  return performance.now() - began;
}"""

_QueryBuilder = Callable[[random.Random, int], dict[str, str]]

_QUERIES: Final[dict[str, _QueryBuilder]] = {
    "search": lambda rng, pods: {
        "search": f"step-{rng.randrange(pods)}"[: rng.randint(2, 10)],
        "group": "workload",
    },
    "page": lambda rng, pods: {
        "offset": str(rng.randrange(pods)),
        "sort": rng.choice(_SORT_FIELDS),
    },
    "page of workloads": lambda rng, pods: {
        "offset": str(rng.randrange(pods // 2)),
        "sort": rng.choice(_SORT_FIELDS),
        "group": "workload",
    },
}


class _Federation:
    """Simulated agents and a scheduler, which buffer their messages for the event log."""

    def __init__(self, pods: int) -> None:
        self._scheduler = InMemoryScheduler()
        self._unstored = [message for message, _ in self._scheduler.written]
        self._feed = ObservationWriter(self._observe)
        self._serial = 0
        allocatable = {"cpu": 64_000, "memory": 256 * GIB, "pods": 110, "nvidia.com/gpu": 8}
        node_count = pods // _PODS_PER_NODE // len(_CLUSTERS) + 1
        for cluster in _CLUSTERS:
            names = map(make_node_name, range(node_count))
            nodes = (NodeObserved(name=name, allocatable=allocatable) for name in names)
            self._feed.join(cluster)
            self._feed.resync(cluster, subjects.CAPACITY, nodes)

    async def add_pods(self, log: JetStream, count: int) -> None:
        """Create pods, start the pods that fit, and store all buffered messages in the log."""
        source = _CLUSTERS[0]
        self._feed.observe(source, subjects.PROXY, *(self._build_pod() for _ in range(count)))
        placed: dict[str, list[DelegateObserved]] = {}
        while (cycle := self._scheduler.cycle()).events:
            self._unstored += [message for message, _ in self._scheduler.written]
            for event in cycle.placed:
                placed.setdefault(event.target, []).append(_build_running_delegate(event))
        self._unstored += [message for message, _ in self._scheduler.written]
        for target, delegates in placed.items():
            self._feed.observe(target, subjects.delegate_channel(source), *delegates)
        messages, self._unstored = self._unstored, []
        await store(log, messages)

    def _observe(self, message: StoredMessage) -> None:
        self._scheduler.take(message)
        self._unstored.append(message)

    def _build_pod(self) -> ProxyObserved:
        self._serial += 1
        job = self._serial // _PODS_PER_JOB
        pod = build_proxy_observed(self._serial, _SMALL if self._serial % 20 else _TOO_LARGE)
        if job % 2:
            return msgspec.structs.replace(pod, workload=f"Job/batch-{job}")
        return msgspec.structs.replace(pod, name=f"{pod.name}-single")


def _build_running_delegate(placed: PodPlaced) -> DelegateObserved:
    return DelegateObserved(
        placement=placed.placement,
        namespace=placed.namespace,
        name=placed.delegate,
        uid=f"delegate-{placed.uid}",
        phase=Phase.RUNNING,
        node=placed.node,
        requests=placed.requests,
        started=True,
    )


async def measure_pod_table(report: Report, pods: int, rounds: int) -> None:
    """Time searching and paging in a table of `pods` pods, while the event log keeps growing."""
    print_progress(f"placing {pods:,} pods")
    federation = _Federation(pods)
    async with embedded_server() as server:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        for batch in split_into_chunks(range(pods), _PODS_PER_CYCLE):
            await federation.add_pods(log, len(batch))
        async with start_web_ui(server.url) as (page, _), asyncio.TaskGroup() as tasks:
            async with contextlib.aclosing(stream_updates(page)) as updates:
                async for update in updates:
                    if update["read"] == 1:
                        break
            background = [
                tasks.create_task(discard_updates(page)),
                tasks.create_task(_keep_adding_pods(federation, log)),
            ]
            await _measure_requests(report, page, pods, rounds)
            await _measure_browser(report, page, pods, rounds)
            for task in background:
                task.cancel()
        await log.close()


async def _keep_adding_pods(federation: _Federation, log: JetStream) -> None:
    while True:
        await federation.add_pods(log, 1)
        await asyncio.sleep(_CHANGE_INTERVAL_S)


async def _measure_requests(report: Report, page: WebClient, pods: int, rounds: int) -> None:
    rng, floor = random.Random(1), _measure_plain_search_ms(pods)
    listed = (await get(page, "pods"))["total"]
    assert listed >= pods, f"the table has only {listed} pods"
    for name, build_query in _QUERIES.items():
        latencies_ms = []
        for _ in range(rounds):
            # The server rebuilds its table periodically. Random pauses make the requests arrive
            # both during and between those rebuilds.
            await asyncio.sleep(rng.uniform(0, 0.4))
            latencies_ms.append((await measure_ms(get(page, "pods", **build_query(rng, pods))))[0])
        case = f"pod table, {pods:,} pods, {name}"
        report.add(f"{case}: p50", median(latencies_ms), "ms", floor)
        report.add(f"{case}: p99", percentile(latencies_ms, 99), "ms", floor)


async def _measure_browser(report: Report, client: WebClient, pods: int, rounds: int) -> None:
    """Measure the time from a user's input until Chromium has drawn the new rows."""
    rng, floor = random.Random(2), _measure_plain_search_ms(pods)
    async with client.get("/") as response:
        address = str(response.url)
    latencies_ms: dict[str, list[float]] = {"next page": [], "search": []}
    async with launch_browser() as browser:
        page = await browser.new_page(viewport={"width": 1440, "height": 900})
        await page.goto(f"{address}#view=pods")
        await page.wait_for_selector(_CURRENT_RESULTS)
        button = page.get_by_role("button", name="Next page")
        for number in range(2, rounds + 2):
            await asyncio.sleep(rng.uniform(0, 0.4))
            shown = f'{_CURRENT_RESULTS}[data-page="{number}"]'
            latencies_ms["next page"].append(await button.evaluate(_TIME_INPUT, [None, shown]))
        field = page.get_by_role("searchbox", name="Filter pods")
        for number in range(rounds):
            await asyncio.sleep(rng.uniform(0, 0.4))
            text = f"step-{number + 1}"
            shown = f'{_CURRENT_RESULTS}[data-search="{text}"]'
            latencies_ms["search"].append(await field.evaluate(_TIME_INPUT, [text, shown]))
    for name, each in latencies_ms.items():
        case = f"pod table, {pods:,} pods, {name} in Chromium"
        report.add(f"{case}: p50", median(each), "ms", floor)
        report.add(f"{case}: p99", percentile(each, 99), "ms", floor)


def _measure_plain_search_ms(pods: int) -> float:
    names = [f"step-{serial}" for serial in range(pods)]
    random.Random(1).shuffle(names)
    durations_ms = []
    for _ in range(5):
        began = time.perf_counter()
        sorted(name for name in names if "step" in name)
        durations_ms.append(1000 * (time.perf_counter() - began))
    return median(durations_ms)
