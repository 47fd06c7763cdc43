"""Runs each pod three times: as a plain pod, as a remote pod and as a local elected pod."""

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
# This is the time for one pod to end on a busy machine.
LIMIT_S = 300.0
# Two pods get this long to show the same status, because a crash-looping pod alternates between
# states.
AGREE_S = 60.0
POLL_S = 1.0


@dataclass
class Run:
    """One of the runs of a pod."""

    # The pod is created in this cluster.
    plane: Any
    namespace: str = NAMESPACE
    annotations: dict[str, str] = field(default_factory=dict)
    # These are the documented differences from the plain pod.
    documented: list[str] = field(default_factory=list)
    refused: str = ""
    pod: dict[str, Any] = field(default_factory=dict)
    # These are the actual differences from the plain pod. The dict is empty once both have agreed.
    differs: dict[str, Any] | None = None
    # These are the lines that the pod's containers printed.
    seen: dict[str, int] = field(default_factory=dict)

    async def create(self, name):
        """Create the pod, or note why it is refused."""
        path = f"/api/v1/namespaces/{self.namespace}/pods"
        try:
            await self.plane.api.create(path, pod(name, self.annotations, self.namespace))
        except ApiError as error:
            self.refused = str(error).replace(self.namespace, NAMESPACE)

    async def look(self, name):
        """Read the current pod object from the API server."""
        self.pod = await self.plane.api.get(f"/api/v1/namespaces/{self.namespace}/pods/{name}")
        for own in ("managedFields", "resourceVersion"):
            self.pod["metadata"].pop(own, None)
        _drop_varying_resources(self.pod["status"])

    @property
    def shown(self):
        """Return the user-visible fields of the pod, or none if it was refused."""
        return views.facts(self.pod, self.names()) if self.pod else {}

    def unlike(self, plain):
        """Return how the containers' output differs from that of the plain pod."""
        return views.unexpected(plain.seen, self.seen, self.documented)

    def compare(self, plain):
        """Record how the pod object differs from the plain pod, until both have agreed once."""
        if self.differs is None or self.differs:
            self.differs = self.looks_unlike(plain)

    def looks_unlike(self, plain):
        """Return how the user-visible fields differ from those of the plain pod."""
        shown, gated = [plain.shown, self.shown], has_gate(self.pod["spec"])
        if views.waits_for_cluster(self.pod):
            shown = [views.without_status(facts) for facts in shown]
        return views.unexpected(*shown, self.documented + (views.GATED if gated else []))

    def names(self):
        """Return the names and ids that necessarily differ between two runs of the same pod."""
        uid, cluster = self.pod["metadata"]["uid"], f"of-{self.plane.name}"
        return {uid: "UID", cluster: "of-CLUSTER", self.namespace: NAMESPACE}


def _drop_varying_resources(status):
    """Reduce `status.resources` to the memory request if the pod has run and ended.

    The other values vary even between plain pods. The kubelet reads them from the pod's cgroup if
    its copy of the pod is still Running, and otherwise from the spec.
    """
    has_run = any("containerID" in each for each in status.get("containerStatuses", ()))
    if has_run and status["phase"] in views.ENDED and "resources" in status:
        memory = status["resources"].get("requests", {}).get("memory")
        status["resources"] = {"requests": {"memory": memory}}


async def all_runs(federation, names):
    """Run these pods, and return the plain, remote and local run of each by name."""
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
    """Read the containers' output, and retry while it differs, since some may still be printing."""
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
