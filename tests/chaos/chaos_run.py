"""Runs a chaos plan against a federation, and checks the result.

A failure reports the seed, the plan, and the folder with copies of the logs and of NATS' stores.
"""

import asyncio
import collections
import contextlib
import gc
import shutil
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from random import Random

import nats

from mcs.adapters.nats.credentials import reload_tls_context
from tests.chaos import verdict
from tests.chaos.ack_recorder import AckRecorder, digest_of
from tests.chaos.supervisor import Supervisor, parts_of
from tests.chaos.traffic import Traffic
from tests.control_planes.conftest import opt_in
from tests.control_planes.invariants import check_log, check_pods
from tests.control_planes.pod_recorder import PodRecorder
from tools.polling import retry

# A create request of a killed agent may stay in flight for up to 65 s.
SETTLED_S = 240.0
DECIDED_S = 30.0
# Each request to a paused API server blocks one thread.
THREADS = 64


class Run:
    """One execution of a plan, with all its recorders."""

    def __init__(self, federation, plan, namespace):
        self.plan = plan
        self.federation = federation
        self.hidden = f"hidden-{Random(plan.seed).getrandbits(128):x}"
        self.recorder = PodRecorder(federation.planes)
        self.supervisor = Supervisor(federation, parts_of(federation))
        self.ack_recorder = AckRecorder(
            federation.nats.url, reload_tls_context(federation.members.credentials)
        )
        # This maps the digest of each bad frame to its kind.
        self.planted = {}
        self.traffic = Traffic(
            federation, self.recorder, namespace, plan.planned_pods, hidden=self.hidden
        )

    async def carry_out(self):
        """Run the faults and the pods, and check the result, and return a report."""
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(THREADS))
        await opt_in(self.federation, self.traffic.namespace)
        self.recorder.begin()
        await self.ack_recorder.begin()
        try:
            begun_s = time.monotonic()

            def clock():
                return time.monotonic() - begun_s

            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self.traffic.run(clock))
                tasks.create_task(self.supervisor.run(self.plan.faults, clock))
                tasks.create_task(self._poison(clock))
            healed_s = clock()
            await self._settle()
            settled_s = clock() - healed_s
            return await self._judge() | {"settled after": f"{settled_s:.0f} s"}
        finally:
            await self.ack_recorder.end()
            self.recorder.end()
            await sweep()

    async def _settle(self):
        """Wait until all pods run, are gone, or wait for a valid reason; then delete them."""
        impossible = {planned.name for planned in self.plan.planned_pods if planned.impossible}
        await self._wait("settled", impossible)
        await verdict.check_nobody_else_is_delayed(self.federation, self.traffic)
        records = {record.uid for record in self.traffic.records() if record.name in impossible}
        waiting = {uid for uid in records if not self.recorder.records[uid].gone}
        await self._check_waiting(waiting)
        left = [record for record in self.traffic.records() if not record.ended and not record.gone]
        await asyncio.gather(*(self.traffic.delete(record.name) for record in left))
        await self._wait("all gone", set())

    async def _wait(self, what, impossible):
        found = []

        async def settled():
            found[:] = await verdict.problems(
                self.federation, self.recorder, self.traffic, impossible
            )
            return not found

        try:
            await self.federation.wait(what, settled, SETTLED_S)
        except TimeoutError as error:
            error.add_note("\n".join(found))
            raise

    async def _check_waiting(self, waiting):
        """Check repeatedly: the scheduler may still have to decide on new observations."""

        async def check():
            audit = await check_log(self.federation, skipped=await self._skipped())
            verdict.check_waiting(audit.state, waiting)

        def is_outdated_reason(error):
            return isinstance(error, AssertionError) and "waited for a reason" in str(error)

        await retry(check, ignoring=is_outdated_reason, timeout_s=DECIDED_S)

    async def _judge(self):
        federation = self.federation
        # Take a copy, because heartbeats continue while the log is read.
        acknowledged = dict(self.ack_recorder.acknowledged)
        messages = await verdict.stored(federation)
        findings = self.supervisor.findings()
        assert not findings, "\n\n".join(findings)
        compared = verdict.check_acknowledged(acknowledged, self.ack_recorder.doubly, messages)
        repeated = verdict.check_writers(messages, self.planted)
        audit = await check_log(federation, skipped=await self._skipped())
        check_pods(
            self.recorder,
            audit,
            namespace=self.traffic.namespace,
            deleted=self.traffic.deleted,
        )
        await verdict.check_hidden(federation, messages, self.hidden)
        verified = await federation.mcs("verify")
        hits = collections.Counter(f"{each.part} {each.how}" for each in self.plan.faults)
        records = self.traffic.records()
        return {
            "faults": self.supervisor.committed,
            "hits": ", ".join(f"{what} x{count}" for what, count in sorted(hits.items())),
            "pods": len(records),
            "deleted by their author": len(self.traffic.deleted),
            "ended by themselves": sum(record.ended for record in records),
            "delegates seen": len(self.recorder.delegates()),
            "bad frames": len(self.plan.bad_frames),
            "terms": audit.terms,
            "messages": len(messages),
            "acknowledgements compared": compared,
            "frames stored twice by a retry": repeated,
            "restarts by themselves": len(self.supervisor.endings),
            "mcs verify": verified.strip().splitlines()[-1],
        }

    async def _skipped(self):
        """Return how many bad frames must be skipped. Replayed frames are ignored, not skipped."""
        messages = await verdict.stored(self.federation)
        found = [self.planted.get(digest_of(each.subject, each.data)) for each in messages.values()]
        return sum(kind in {"garbage", "misrouted"} for kind in found)

    async def _poison(self, clock):
        """Store bad frames in the log, as a broken or malicious agent would."""
        client = await nats.connect(
            self.federation.nats.url.split(","),
            tls=reload_tls_context(self.federation.members.credentials),
            max_reconnect_attempts=-1,
            reconnect_time_wait=0.1,
            error_cb=_ignore,
        )
        for number, poison in enumerate(self.plan.bad_frames):
            await asyncio.sleep(max(0.0, poison.at_s - clock()))
            subject, data, kind = self._bad(poison.kind, number)
            # A replayed frame cannot be distinguished from a genuine one.
            if kind != "replayed":
                self.planted[digest_of(subject, data)] = kind
            with contextlib.suppress(nats.errors.Error):
                await client.publish(subject, data)
        with contextlib.suppress(nats.errors.Error, OSError):
            await client.close()

    def _bad(self, kind, number):
        """Return the subject, data and kind of a bad frame.

        The data is garbage if no real frame has been recorded yet.
        """
        frames = self.ack_recorder.frames
        foreign = [data for subject, data in frames if ".c1." in subject]
        if kind == "replayed" and frames:
            return *frames[number % len(frames)], kind
        if kind == "misrouted" and foreign:
            return "mcs.obs.c2.capacity", foreign[number % len(foreign)], kind
        return "mcs.obs.c2.capacity", b"garbage %d {" % number, "garbage"


async def sweep():
    """Close the connections that nats-py leaks when a server freezes while it connects."""
    for each in gc.get_objects():
        if isinstance(each, asyncio.BaseTransport) and not each.is_closing():
            # A socket from an earlier run belongs to a closed event loop.
            with contextlib.suppress(RuntimeError):
                each.close()
    # Transports finish closing in later iterations of the event loop.
    await asyncio.sleep(0.1)


async def _ignore(_error):
    """Ignore errors of the connection, which breaks often here."""


@contextlib.asynccontextmanager
async def evidence(federation, plan):
    """Keep the logs of a failed run, and add their folder to the error."""
    try:
        yield
    except BaseException as error:
        folder = Path(tempfile.mkdtemp(prefix="mcs-chaos-"))
        shutil.copytree(federation.folder, folder / "mcs", dirs_exist_ok=True)
        for name, plane in federation.planes.items():
            (folder / name).mkdir()
            for file in plane.folder.glob("*.log"):
                shutil.copy(file, folder / name)
        error.add_note(f"The plan was {plan}")
        error.add_note(f"Logs and NATS' stores: {folder}; repeat with MCS_CHAOS_SEED={plan.seed}")
        raise
