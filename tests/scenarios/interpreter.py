"""Carries out the inputs of a scenario; each method has the pattern of its input.

`python -m tests.scenarios.interpreter FILE…` prints the current output.
"""

import logging
import re
import sys
from pathlib import Path

from mcs.agent.wait_reasons import describe_wait_reasons
from mcs.errors import ClusterError, Forbidden, Unreachable
from mcs.events import codec, subjects
from mcs.events.frames import ObservationFrame
from mcs.events.observations import OperatorAction, OperatorCommanded
from mcs.kubernetes.kinds import EVENTS, NAMESPACES, NODES, PODS
from mcs.names import GATE, OPEN_NAMESPACE, OPERATOR, Keys
from mcs.ports import Patch
from mcs.query.audit.verify import verify_streams
from mcs.testing.autoscaler import SimulatedNodePool
from mcs.testing.event_log import AppendOutcome
from mcs.testing.kubelet import EXIT_CODE, RUN_FOR
from mcs.testing.virtual_time import run_virtually
from tests.scenarios import descriptions, dialogue
from tests.scenarios.federation import Federation

KEYS = Keys()
SENTENCES = []
FATES = {"is lost": AppendOutcome.LOST, "gets no answer": AppendOutcome.ANSWER_LOST}


def sentence(pattern):
    """Register a method for an input; `<name>` matches a word, `...` the rest."""
    words = re.sub(r"(?<!P)<(\w+)>", r"(?P<\1>\\S+)", pattern).replace("...", r"(?P<rest>.*)")

    def keep(method):
        SENTENCES.append((re.compile(words), method))
        return method

    return keep


class Interpreter:
    """Carries out inputs on a federation."""

    def __init__(self):
        self.federation = Federation()
        self._orders = 0
        self._muted = False

    async def play(self, block):
        """Carry out the inputs of a block, and return the lines of its output."""
        federation = self.federation
        self._muted = False
        begun = federation.clock.monotonic()
        for line in block.inputs:
            await self._do(line)
        if not block.inputs[-1].startswith("wait "):
            await federation.quiet()
        recorded, federation.recorded[:] = list(federation.recorded), []
        if self._muted:
            recorded = [(at_s, columns) for at_s, columns in recorded if columns[0] == "!"]
        return list(_lines(recorded, begun)) or ["all have joined" if self._muted else "nothing"]

    async def _do(self, line):
        for pattern, method in SENTENCES:
            if match := pattern.fullmatch(line):
                await method(self, **match.groupdict())
                return
        raise ValueError(f"no such sentence: {line!r}")

    def _api(self, name):
        return self.federation.clusters[name].api

    def _process(self, name):
        return self.federation.processes[name]

    # -- set-up --------------------------------------------------------------------------------

    @sentence(
        r"cluster <name>: <count> nodes? of <cpu> cpu(?P<by_hand>, run by hand)?"
        r"(, and up to (?P<most>\d+) new ones? of (?P<size>\S+) cpu after (?P<boot>\d+)s)?"
    )
    async def _cluster(self, name, count, cpu, by_hand, most, size, boot):
        machines = None
        if most is not None:
            room = {"cpu": size, "memory": "4Gi", "pods": "110"}
            machines = SimulatedNodePool("burst", room, int(most), boot_s=float(boot))
        cluster = await self.federation.add_cluster(name, machines)
        for _ in range(int(count)):
            await cluster.add_node(cpu, driven=not by_hand)

    @sentence(r"all start")
    async def _all_start(self):
        """Start a scheduler and every cluster's agent, without output."""
        self._muted = True
        for name in ("scheduler-1", *(f"agent {name}" for name in self.federation.clusters)):
            self.federation.process(name).start()

    @sentence(r"start ...")
    async def _start(self, rest):
        self.federation.process(rest).start()

    @sentence(r"show resyncs")
    async def _show_resyncs(self):
        self.federation.show_resyncs = True

    @sentence(r"wait <seconds>s")
    async def _wait(self, seconds):
        await self.federation.clock.sleep(float(seconds))

    # -- users and operators -------------------------------------------------------------------

    @sentence(r"create <cluster> <pod>( (?P<rest>.*))?")
    async def _create(self, cluster, pod, rest):
        namespace, name = pod.split("/")
        options = dict(option.split("=") for option in (rest or "").split())
        try:
            manifest = _manifest(name, options)
            await self._api(cluster).create(PODS, manifest, namespace=namespace)
        except ClusterError as error:
            self.federation.record("!", cluster, f"refuses {pod}: {error}")
        assert not options, f"unknown options: {options}"

    @sentence(r"delete <cluster> <pod>( grace=(?P<grace>\d+)s)?")
    async def _delete(self, cluster, pod, grace):
        namespace, name = pod.split("/")
        grace_s = int(grace) if grace else None
        await self._api(cluster).delete(PODS, name, namespace=namespace, grace_s=grace_s)

    @sentence(r"ungate <cluster> <pod>")
    async def _ungate(self, cluster, pod):
        namespace, name = pod.split("/")
        metadata = await self._api(cluster).read(PODS, name, namespace=namespace)
        gates = [item for item in metadata["spec"]["schedulingGates"] if item["name"] == GATE]
        patch = {"spec": {"schedulingGates": gates or None}}
        await self._api(cluster).patch(PODS, name, patch, namespace=namespace)

    @sentence(r"open all gates of <cluster> <pod>")
    async def _open(self, cluster, pod):
        namespace, name = pod.split("/")
        patch = {"spec": {"schedulingGates": None}}
        await self._api(cluster).patch(PODS, name, patch, namespace=namespace)

    @sentence(r"annotate <cluster> <pod> <key>=<value>")
    async def _annotate(self, cluster, pod, key, value):
        namespace, name = pod.split("/")
        patch = {"metadata": {"annotations": {key: value}}}
        await self._api(cluster).patch(PODS, name, patch, namespace=namespace)

    @sentence(r"show <cluster> <pod>")
    async def _show(self, cluster, pod):
        await self.federation.quiet()
        namespace, name = pod.split("/")
        found = await self._api(cluster).read(PODS, name, namespace=namespace)
        self.federation.record("see", cluster, descriptions.pod_text(found))

    @sentence(r"what does agent <name> wait for")
    async def _waits(self, name):
        shown = describe_wait_reasons(self._process(f"agent {name}").service.context)
        assert not shown["waits_for"], shown
        for each in shown["placements"].values():
            text = f"{each['pod']} of {each['source']} waits: {each['reason']}"
            self.federation.record("see", name, text)

    @sentence(r"skipped")
    async def _parked(self):
        """Report the frames and events that the active scheduler skipped."""
        for name, process in self.federation.processes.items():
            if name.startswith("scheduler") and process.service.active:
                for kind, skipped in sorted(process.service.state.skipped.items()):
                    self.federation.record("see", name, f"skipped {skipped.count}: {kind}")

    @sentence(r"add node <cluster> of <cpu> cpu")
    async def _add_node(self, cluster, cpu):
        await self.federation.clusters[cluster].add_node(cpu)

    @sentence(r"the cloud of <cluster> has (?P<some>no machines|machines again)")
    async def _sold_out(self, cluster, some):
        refusal = "out of stock" if some == "no machines" else ""
        self.federation.clusters[cluster].machines.refusal = refusal

    @sentence(r"kube-scheduler of <cluster> needs <seconds>s to notice a change")
    async def _slow_scheduler(self, cluster, seconds):
        self.federation.clusters[cluster].kube_scheduler.delay_s = float(seconds)

    @sentence(r"machines bought")
    async def _bought(self):
        for name, cluster in self.federation.clusters.items():
            if cluster.machines is not None:
                each = (f"{node} for {pod}" for node, pod in cluster.machines.bought.items())
                self.federation.record("see", name, ", ".join(each) or "none")

    @sentence(r"cordon node <cluster>/<node>")
    async def _cordon_node(self, cluster, node):
        await self._api(cluster).patch(NODES, node, {"spec": {"unschedulable": True}})

    @sentence(r"namespace <cluster>/<name> opts in")
    async def _namespace(self, cluster, name):
        manifest = {"metadata": {"name": name, "labels": OPEN_NAMESPACE}}
        await self._api(cluster).create(NAMESPACES, manifest)

    @sentence(r"quota: no pods in <cluster>")
    async def _quota(self, cluster):
        def full(request):
            if request.verb == "create" and request.kind is PODS and not request.subresource:
                raise Forbidden("exceeded quota: pods=0", code=403, reason="Forbidden")

        self._api(cluster).validators.append(full)

    @sentence(r"quota: lifted in <cluster>")
    async def _lifted(self, cluster):
        self._api(cluster).validators.clear()

    @sentence(r"<cluster> creates no pods: (?P<message>.*)")
    async def _no_pods(self, cluster, message):
        def fail(request):
            if request.verb == "create" and request.kind is PODS and not request.subresource:
                raise Unreachable(message, code=500, reason="InternalError")

        self._api(cluster).validators.append(fail)

    @sentence(r"<cluster> creates pods, and breaks off the connection")
    async def _breaks_off(self, cluster):
        async def break_off(request):
            if request.verb == "create" and request.kind is PODS and not request.subresource:
                raise Unreachable("connection reset by peer")

        self._api(cluster).after = break_off

    @sentence(r"<cluster> creates pods again")
    async def _creates_again(self, cluster):
        self._api(cluster).validators.clear()
        self._api(cluster).after = None

    @sentence(r"kubelet <cluster> <pod>: <phase>(?P<rest>( \S+)*)")
    async def _kubelet(self, cluster, pod, phase, rest):
        """Set container states, like `setup=exit:0 main=running helper=waiting:PodInitializing`."""
        namespace, name = pod.split("/")
        cluster = self._api(cluster)
        found = await cluster.read(PODS, name, namespace=namespace)
        status = {"phase": phase, "startTime": "2026-01-01T00:00:00Z"}
        states = dict(word.split("=") for word in rest.split())
        for group in ("initContainers", "containers"):
            names = [item["name"] for item in found["spec"].get(group) or ()]
            status[f"{group[:-1]}Statuses"] = [
                _container_status(each, states[each]) for each in names if each in states
            ]
        patch = {"status": status}
        await cluster.patch(
            PODS, name, patch, namespace=namespace, subresource="status", type=Patch.STRATEGIC
        )

    @sentence(r"event <cluster> <pod>: (?P<type>Normal|Warning) (?P<reason>\w+) (?P<message>.*)")
    async def _event(self, cluster, pod, type, reason, message):
        """Create an Event about a pod, as a Kubernetes component would."""
        namespace, name = pod.split("/")
        uid = (await self._api(cluster).get(PODS, name, namespace=namespace)).metadata.uid
        event = {
            "metadata": {"generateName": "event-"},
            "involvedObject": {"kind": "Pod", "namespace": namespace, "name": name, "uid": uid},
            "source": {"component": "kubelet"},
        }
        event |= {"type": type, "reason": reason, "message": message, "count": 1}
        await self._api(cluster).create(EVENTS, event, namespace=namespace)

    @sentence(r"mcs cluster (?P<verb>cordon|uncordon|remove) <name>( --confirm-dead)?")
    async def _order(self, verb, name):
        self._command(OperatorCommanded(id=self._id(), verb=OperatorAction(verb), cluster=name))

    @sentence(r"mcs release <cluster>/<namespace>/<name>")
    async def _release(self, cluster, namespace, name):
        order = OperatorCommanded(
            id=self._id(),
            verb=OperatorAction.RELEASE,
            cluster=cluster,
            namespace=namespace,
            name=name,
        )
        self._command(order)

    def _id(self):
        self._orders += 1
        return f"order-{self._orders}"

    def _command(self, order):
        frame = ObservationFrame(cluster=OPERATOR, channel=order.verb, events=(order,))
        self.federation.broker.store(
            [(subjects.build_operator_subject(order.verb), codec.encode(frame))]
        )

    # -- faults --------------------------------------------------------------------------------

    @sentence(r"kill (?P<name>scheduler-\d|agent \S+)")
    async def _kill(self, name):
        self._process(name).kill()

    @sentence(r"stop agent <name>")
    async def _stop(self, name):
        self._process(f"agent {name}").service.stop()

    @sentence(r"cut (?P<name>scheduler-\d|agent \S+) off from NATS")
    async def _cut(self, name):
        self._process(name).log.connection.cut()

    @sentence(r"(?P<name>scheduler-\d|agent \S+) reaches NATS again")
    async def _mend(self, name):
        self._process(name).log.connection.mend()

    @sentence(r"agent <name> dies when it has created a pod, before the answer")
    async def _dies_creating(self, name):
        process = self._process(f"agent {name}")
        process.instance.at_create = lambda: self.federation.record("!", process.name, "is killed")

    @sentence(
        r"(?P<name>scheduler-\d): its next <tag> (?P<fate>is lost|gets no answer)"
        r"(?P<dies>, and it dies)?"
    )
    async def _fate(self, name, tag, fate, dies):
        self._process(name).instance.at_append = (f'"{tag}"', FATES[fate], bool(dies))

    @sentence(r"the next frame on (?P<cluster>\w+)\.<channel> arrives garbled")
    async def _garbled(self, cluster, channel):
        self._process(f"agent {cluster}").log.garble(channel)

    @sentence(r"the next frame on (?P<cluster>\w+)\.<channel> also holds a <tag>, of a newer agent")
    async def _newer(self, cluster, channel, tag):
        self._process(f"agent {cluster}").log.add(channel, tag)


def _manifest(name, options):
    """Return a user's pod; removes the options that it uses."""
    annotations = {KEYS.elect_annotation: ""} if options.pop("elected", "yes") == "yes" else {}
    if "only" in options:
        annotations[KEYS.clustername_annotation] = options.pop("only")
    if "for" in options:
        annotations[RUN_FOR] = options.pop("for").removesuffix("s")
    if "exit" in options:
        annotations[EXIT_CODE] = options.pop("exit")
    requests = {"cpu": options.pop("cpu", "200m")}
    spec = {"restartPolicy": "Never", "terminationGracePeriodSeconds": 5}
    if "gate" in options:
        spec["schedulingGates"] = [{"name": options.pop("gate")}]
    if "node" in options:
        spec["nodeName"] = options.pop("node")
    if "init" in options:
        spec["initContainers"] = [_container(each) for each in options.pop("init").split(",")]
    spec["containers"] = [_container("main") | {"resources": {"requests": requests}}]
    if "config" in options:
        spec["containers"][0]["envFrom"] = [{"configMapRef": {"name": options.pop("config")}}]
    return {"metadata": {"name": name, "annotations": annotations}, "spec": spec}


def _container(name):
    """Return an init container; with a `+` after its name, a sidecar."""
    sidecar = {"restartPolicy": "Always"} if name.endswith("+") else {}
    return {"name": name.rstrip("+"), "image": "busybox", **sidecar}


def _container_status(name, state):
    word, _, more = state.partition(":")
    now = "2026-01-01T00:00:00Z"
    states = {
        "waiting": {"waiting": {"reason": more}},
        "running": {"running": {"startedAt": now}},
        "exit": {
            "terminated": {
                "exitCode": int(more or 0) if word == "exit" else 0,
                "startedAt": now,
                "finishedAt": now,
            }
        },
    }
    running = word == "running"
    return {
        "name": name,
        "state": states[word],
        "ready": running,
        "started": running,
        "restartCount": 0,
        "image": "busybox",
        "imageID": "",
    }


def _lines(recorded, begun):
    """Format the output as aligned columns, and show the time only where it changes."""
    width = max((len(columns[1]) for _, columns in recorded), default=0)
    shown = None
    for at_s, (word, about, text) in recorded:
        second = int(at_s - begun + 1e-6)
        time = f"{second}s" if second != shown else ""
        shown = second
        yield f"{time:>5}  {word:<3} {about:<{width}}  {text}"


def play(text):
    """Return a scenario with its current output. Raises AssertionError if its log is not clean."""
    blocks = dialogue.parse(text)

    async def scenario():
        interpreter = Interpreter()
        federation = interpreter.federation
        answered = [block.answered(await interpreter.play(block)) for block in blocks]
        log = federation.broker.connect()
        findings = await verify_streams(log, now_s=federation.clock.now())
        assert findings.differences == [], findings.differences
        assert findings.counts.derived, "no cycle was decided again"
        await federation.close()
        return answered

    return dialogue.render(run_virtually(scenario()))


if __name__ == "__main__":
    # The scenario's output already shows everything that is logged.
    logging.disable()
    for name in sys.argv[1:]:
        sys.stdout.write(play(Path(name).read_text()))
