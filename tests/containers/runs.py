"""Runs each pod three times: plainly, elected in another cluster, and elected where it runs."""

import asyncio
import contextlib
from dataclasses import dataclass, field
from typing import Any

from mcs.kubernetes.pods.proxy import has_gate
from mcs.names import PodKey, format_delegate_name
from tests.containers import views
from tests.containers.pods import HOME, NAMESPACE, TEMPLATES, pod
from tools.cluster.api import ApiError
from tools.polling import WaitTimeout, eventually

PODS = f"/api/v1/namespaces/{NAMESPACE}/pods"
ELECTED = {f"{views.OURS}elect": "", f"{views.OURS}clustername": "target"}
AT_ONCE = 16
LIMIT_S = 300.0  # for one pod to end, on a busy machine
AGREE_S = 60.0  # for both to show the same: one that fails again and again alternates
POLL_S = 1.0


@dataclass
class Run:
    """One of the runs of a pod."""

    plane: Any  # the cluster where the pod is created
    namespace: str = NAMESPACE
    annotations: dict[str, str] = field(default_factory=dict)
    documented: list[str] = field(default_factory=list)  # how it may differ from the plain run
    refused: str = ""
    pod: dict[str, Any] = field(default_factory=dict)
    differs: dict[str, Any] | None = None  # than the plain pod shows; empty once they agreed
    seen: dict[str, int] = field(default_factory=dict)  # lines that its containers printed

    async def create(self, name):
        """Create the pod, or note why it is refused."""
        path = f"/api/v1/namespaces/{self.namespace}/pods"
        try:
            await self.plane.api.create(path, pod(name, self.annotations, self.namespace))
        except ApiError as error:
            self.refused = str(error).replace(self.namespace, NAMESPACE)

    async def look(self, name):
        """Read what people see of the pod."""
        self.pod = await self.plane.api.get(f"/api/v1/namespaces/{self.namespace}/pods/{name}")
        for own in ("managedFields", "resourceVersion"):
            self.pod["metadata"].pop(own, None)

    @property
    def shown(self):
        """The facts of the object that people see; none if it was refused."""
        return views.facts(self.pod, self.names()) if self.pod else {}

    def unlike(self, plain):
        """What its containers see otherwise than those of the plain pod."""
        return views.unexpected(plain.seen, self.seen, self.documented)

    def compare(self, plain):
        """Note what people see otherwise than of the plain pod, until they saw the same once."""
        if self.differs is None or self.differs:
            self.differs = self.looks_unlike(plain)

    def looks_unlike(self, plain):
        """What people see otherwise than of the plain pod."""
        shown, gated = [plain.shown, self.shown], has_gate(self.pod["spec"])
        if views.waits_for_cluster(self.pod):
            shown = [views.without_status(facts) for facts in shown]
        return views.unexpected(*shown, self.documented + (views.GATED if gated else []))

    def names(self):
        """What differs between two runs of the same pod by its nature."""
        uid, cluster = self.pod["metadata"]["uid"], f"of-{self.plane.name}"
        return {uid: "UID", cluster: "of-CLUSTER", self.namespace: NAMESPACE}


async def all_runs(federation, names):
    """Run these pods; returns name → (plain, elected, elected at home)."""
    gate = asyncio.Semaphore(AT_ONCE)

    async def run(name):
        async with gate:
            return await _run(federation.planes["source"], federation.planes["target"], name)

    return dict(zip(names, await asyncio.gather(*map(run, names)), strict=True))


async def _run(source, target, name):
    plain, *others = runs = (
        Run(target),
        Run(source, annotations=ELECTED, documented=views.ELSEWHERE),
        Run(target, HOME, ELECTED, documented=views.AT_HOME),
    )
    for run in runs:
        await run.create(name)
    if any(run.refused for run in runs):
        return runs

    async def have_settled():
        for run in runs:
            await run.look(name)
        return all(views.settled(run.pod, TEMPLATES[name].get("stays")) for run in runs)

    async def agree():
        if not await have_settled():
            return False
        for run in others:
            run.compare(plain)
        return not any(run.differs for run in others)

    # After a timeout, the tests report the differences that remain.
    with contextlib.suppress(WaitTimeout):
        await eventually(have_settled, timeout_s=LIMIT_S, interval_s=POLL_S)
        await eventually(agree, timeout_s=AGREE_S, interval_s=POLL_S)
    for run in others:
        run.compare(plain)
    await _read_output(target, *runs)
    return runs


async def _read_output(target, *runs):
    """Read what the containers printed, again while that differs: some still print."""
    logs = target.machine.folder / "log" / "pods"
    key = PodKey(NAMESPACE, runs[0].pod["metadata"]["name"])
    named = f"fieldSelector=metadata.name={format_delegate_name('source', key)}"
    delegate = await target.api.items(f"{PODS}?{named}")

    def outputs_agree():
        for run in runs:
            for item in [run.pod] if run.plane is target else delegate:
                run.seen = views.lines(views.container_output(logs, item), run.names())
        return not delegate or not any(run.unlike(runs[0]) for run in runs)

    with contextlib.suppress(WaitTimeout):
        await eventually(outputs_agree, timeout_s=AGREE_S, interval_s=POLL_S)
