"""Measure the latency and throughput of the event log, compared with plain nats-py.

    python -m bench.log [--short]

The floor (baseline) sends the same bytes with nats-py alone, to the same server in the same run.
Both variants alternate in small blocks, so that a busy machine slows them down equally. Latencies
are in microseconds.
"""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import Awaitable, Callable

from nats.aio.client import Client
from nats.aio.msg import Msg

from bench.report import Report, parse_arguments, percentile
from mcs.adapters.nats.event_log import JetStream, connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.ports import Stream
from mcs.testing.nats_server import embedded_server

PAYLOAD = b"x" * 300
FRAME = b"x" * 64 * 300
SUBJECT = "mcs.dec.a.b"
_BLOCK = 50
_WARM_UP = 100
_PULL = 1000
_REPEATS = 3


def compute_percentile_us(values: list[float], percent: float) -> float:
    """Return a percentile of durations in seconds, converted to microseconds."""
    return percentile(values, percent) * 1e6


async def alternate(
    rounds: int, adapter: Callable[[], Awaitable[float]], bare: Callable[[], Awaitable[float]]
) -> tuple[list[float], list[float]]:
    """Warm up, call both functions in alternating blocks, and return the durations of each."""
    for _ in range(_WARM_UP):
        await adapter()
        await bare()
    adapter_s: list[float] = []
    baseline_s: list[float] = []
    for _ in range(0, rounds, _BLOCK):
        adapter_s += [await adapter() for _ in range(_BLOCK)]
        baseline_s += [await bare() for _ in range(_BLOCK)]
    return adapter_s, baseline_s


def report_latencies(
    report: Report, case: str, adapter_s: list[float], baseline_s: list[float]
) -> None:
    """Report the median and the 99th percentile of the latencies, with their baseline."""
    for percent in (50, 99):
        value, floor = (
            compute_percentile_us(adapter_s, percent),
            compute_percentile_us(baseline_s, percent),
        )
        report.add(f"{case} p{percent}", value, "us", floor)


async def report_appends(report: Report, log: JetStream, client: Client, rounds: int) -> None:
    """Measure the latency of an append, with and without an expected last sequence (fencing).

    The baseline is a JetStream publish that waits for its acknowledgement.
    """
    bare_log = client.jetstream()
    for name, payload in (("300 B", PAYLOAD), ("64 events", FRAME)):

        async def bare(payload: bytes = payload) -> float:
            start = time.perf_counter()
            await bare_log.publish("bench.a", payload)
            return time.perf_counter() - start

        async def plain(payload: bytes = payload) -> float:
            start = time.perf_counter()
            await log.append([(SUBJECT, payload)])
            return time.perf_counter() - start

        report_latencies(report, f"append {name}", *await alternate(rounds, plain, bare))
        last = (await log.info(Stream.DECISIONS)).last

        async def fenced(payload: bytes = payload) -> float:
            nonlocal last
            start = time.perf_counter()
            last = await log.append([(SUBJECT, payload)], expected_last=last)
            return time.perf_counter() - start

        report_latencies(report, f"append {name} fenced", *await alternate(rounds, fenced, bare))


async def report_deliveries(
    report: Report, log: JetStream, other: JetStream, client: Client, rounds: int
) -> None:
    """Measure the time from an append until a reader on another connection receives the message.

    The baseline is a plain publish that a pull consumer receives.
    """
    reader = await other.read(Stream.DECISIONS, after=(await log.info(Stream.DECISIONS)).last)
    arrived: asyncio.Queue[Msg] = asyncio.Queue()
    pull = await create_bare_consumer(client, "BENCH", arrived.put, new=True)
    await pull(rounds + _WARM_UP + _BLOCK)

    async def adapter() -> float:
        start = time.perf_counter()
        sending = asyncio.create_task(log.append([(SUBJECT, PAYLOAD)]))
        await reader.next()
        took = time.perf_counter() - start
        await sending
        return took

    async def bare() -> float:
        start = time.perf_counter()
        await log.connection.publish("bench.a", PAYLOAD)
        await arrived.get()
        return time.perf_counter() - start

    report_latencies(report, "publish to next", *await alternate(rounds, adapter, bare))
    await reader.close()


async def create_bare_consumer(
    client: Client, stream: str, on_message: Callable[[Msg], Awaitable[None]], *, new: bool = False
) -> Callable[[int], Awaitable[None]]:
    """Create a pull consumer with plain nats-py, and return a function that requests messages."""
    inbox = client.new_inbox()
    await client.subscribe(inbox, cb=on_message, pending_msgs_limit=0, pending_bytes_limit=0)
    config = {"ack_policy": "none", "deliver_policy": "new" if new else "all", "name": "bench"}
    request = {"stream_name": stream, "config": config}
    subject = f"$JS.API.CONSUMER.CREATE.{stream}.bench"
    await client.request(subject, json.dumps(request).encode(), timeout=5)

    async def pull(batch: int) -> None:
        pull_request = json.dumps({"batch": batch, "expires": 600_000_000_000}).encode()
        await client.publish(f"$JS.API.CONSUMER.MSG.NEXT.{stream}.bench", pull_request, reply=inbox)

    return pull


async def report_throughput(report: Report, log: JetStream, client: Client, messages: int) -> None:
    """Measure how fast each stream can be read from its start.

    The baseline is a plain subscription with three pull requests in flight. Decisions carry the
    headers
    of atomic batches, which nats-py parses slowly. Observations have no headers.
    """
    await fill_streams(log, messages)
    for stream, subject in (
        (Stream.OBSERVATIONS, "mcs.obs.a.*"),
        (Stream.DECISIONS, "mcs.dec.a.*"),
    ):
        bare, unfiltered, filtered = [], [], []
        for _ in range(_REPEATS):
            bare.append(await measure_bare_read_rate(client, stream, messages))
            unfiltered.append(await measure_read_rate(log, stream, "", messages))
            filtered.append(await measure_read_rate(log, stream, subject, messages))
        report.add(f"read {stream}", max(unfiltered), "messages/s", max(bare))
        report.add(f"read {stream} filtered", max(filtered), "messages/s", max(bare))


async def fill_streams(log: JetStream, messages: int) -> None:
    """Append messages until each stream has at least this many."""
    for _ in range(0, messages, 500):
        frames = [[("mcs.obs.a.cluster", PAYLOAD)]] * 500
        await asyncio.gather(*(log.append(frame) for frame in frames))
    while (await log.info(Stream.DECISIONS)).last < messages:
        await log.append([(SUBJECT, PAYLOAD)] * 1000)


async def measure_read_rate(log: JetStream, stream: Stream, subject: str, messages: int) -> float:
    """Read a stream with the mcs adapter, and return the messages per second."""
    start, count = time.perf_counter(), 0
    reader = await log.read(stream, subject=subject)
    while count < messages:
        count += len(await reader.next())
    took = time.perf_counter() - start
    await reader.close()
    return messages / took


async def measure_bare_read_rate(client: Client, stream: str, messages: int) -> float:
    """Read a stream with plain nats-py, and return the messages per second."""
    finished = asyncio.Event()
    count = 0

    async def on_message(_: Msg) -> None:
        nonlocal count
        count += 1
        if count % _PULL == 0:
            await pull(_PULL)
        if count == messages:
            finished.set()

    start = time.perf_counter()
    pull = await create_bare_consumer(client, stream, on_message)
    for _ in range(3):
        await pull(_PULL)
    await finished.wait()
    took = time.perf_counter() - start
    await client.request(f"$JS.API.CONSUMER.DELETE.{stream}.bench", timeout=5)
    return messages / took


async def main() -> None:
    """Start a new NATS server, and run all measurements against it."""
    short = parse_arguments(__doc__).short
    report, rounds = Report("log"), 500 if short else 2000
    async with embedded_server() as server:
        log, other = await connect(server.url), await connect(server.url)
        client = Client()
        await client.connect(server.url)
        await create_or_validate_streams(log)
        await client.jetstream().add_stream(name="BENCH", subjects=["bench.>"])
        # Measure the throughput first, while the streams contain only small messages.
        await report_throughput(report, log, client, 10_000 if short else 50_000)
        await report_appends(report, log, client, rounds)
        await report_deliveries(report, log, other, client, rounds)
        await client.close()
        await other.close()
        await log.close()
    report.show()


if __name__ == "__main__":
    asyncio.run(main())
