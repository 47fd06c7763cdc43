"""`mcs cluster off` and `on` work on real control planes, with and without agents and NATS."""

import asyncio
import json
import shlex
import sys

import pytest
import yaml

from mcs.admission.bypass import is_bypassed
from mcs.admission.registration import WEBHOOK
from tests.control_planes.conftest import opt_in
from tests.control_planes.invariants import check_log
from tests.control_planes.pods import DOMAIN, condition, path, pod
from tools.federation import Federation

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

NAMESPACE = "incident"


@pytest.fixture
def federation():
    federation = Federation("c1", "c2")
    asyncio.run(federation.start())
    yield federation
    federation.close()


class Incident:
    """The actions of an administrator and of a user of c1."""

    def __init__(self, federation):
        self.federation, self.source = federation, federation.planes["c1"]
        files = {name: plane.kubeconfig for name, plane in federation.planes.items()}
        files["user"] = self.source.kubeconfig_for_user("alice")
        merged = {"clusters": [], "users": [], "contexts": [], "current-context": "c1"}
        for name, file in files.items():
            content = yaml.safe_load(file.read_text())
            for key in ("clusters", "users"):
                merged[key].append(content[key][0] | {"name": name})
            merged["contexts"].append({"name": name, "context": {"cluster": name, "user": name}})
        kubeconfig = federation.folder / "merged.kubeconfig"
        kubeconfig.write_text(yaml.safe_dump(merged))
        federation.environment["KUBECONFIG"] = str(kubeconfig)

    async def mcs(self, line):
        output = await self.federation.mcs(*line.split(), check=False)
        sys.stdout.write(f"$ mcs {line}\n{output}")
        return " ".join(output.split())

    async def create(self, name, **fields):
        manifest = pod(name, namespace=NAMESPACE, **fields)
        return await self.source.api.create(path(NAMESPACE), manifest)

    async def wait(self, name, until):
        return await self.source.api.wait(path(NAMESPACE, name), until, timeout_s=150)

    async def wait_for_node(self, name):
        running = await self.wait(name, lambda item: item["status"]["phase"] == "Running")
        return running["spec"]["nodeName"]

    async def read_webhooks(self):
        kind = "mutatingwebhookconfiguration"
        return json.loads(await self.source.kubectl("get", kind, WEBHOOK, "-o", "json"))

    async def count_webhook_calls(self):
        lines = (await self.source.kubectl("get", "--raw", "/metrics")).splitlines()
        metric = "apiserver_admission_webhook_admission_duration_seconds_count"
        return dict(each.split() for each in lines if each.startswith(metric) and DOMAIN in each)


async def switch_with_running_agents(incident):
    manifest = await incident.read_webhooks() | {"metadata": {"name": WEBHOOK}}
    assert "forbidden" in await incident.mcs("cluster off user")
    assert "has no mcs agent" in await incident.mcs("cluster off c1 --namespace default")
    assert "!" not in await incident.mcs("cluster off c1")
    # Helm 3 merges like a client-side apply. Helm 4 and `mcs install` use a server-side apply.
    for flags in (("--server-side", "--force-conflicts", "--field-manager=mcs"), ()):
        await incident.source.kubectl("apply", *flags, "-f", "-", stdin=json.dumps(manifest))
        assert is_bypassed(await incident.read_webhooks())

    assert "schedulingGates" not in (await incident.create("large", cpu="6"))["spec"]
    await incident.create("pinned", cluster="c2")
    await incident.wait("pinned", lambda item: "switched off" in str(item["status"]))
    await incident.source.kubectl("delete", "pod", "deleted", "-n", NAMESPACE)
    for line in ("status", f"why {NAMESPACE}/pinned", "why other", "check --context c1"):
        assert "mcs cluster on" in await incident.mcs(line)

    await incident.mcs("cluster on c1")
    for name in ("large", "pinned"):
        assert await incident.wait_for_node(name) == "mcs-c2"


async def switch_without_agents_and_nats(incident):
    federation = incident.federation
    federation.scheduler.kill()
    assert (await incident.create("gated"))["spec"]["schedulingGates"]
    await incident.create("gated-large", cpu="6")
    await incident.create("gated-once", restartPolicy="Never")
    # A paused agent makes the webhook hang.
    federation.agents["c1"].pause()
    federation.agents["c2"].kill()
    federation.nats.kill()

    assert "may be running in c2" in await incident.mcs("cluster off c1")
    calls = await incident.count_webhook_calls()
    await incident.create("new")
    assert await incident.count_webhook_calls() == calls != {}
    federation.agents["c1"].kill()
    output = await incident.mcs("cluster off c1 c2")
    assert "released: 2" in output
    await incident.source.kubectl(*shlex.split(output.partition("kubectl --context c1")[2])[:9])
    for name in ("new", "gated", "gated-once"):
        assert (await incident.wait_for_node(name)).startswith("home")

    for process in (federation.nats, federation.scheduler, *federation.agents.values()):
        await process.start()
    await incident.wait("gated-large", lambda item: "switched off" in str(item["status"]))
    await incident.mcs("cluster on c1 c2")
    assert await incident.wait_for_node("gated-large") == "mcs-c2"


@pytest.mark.timeout(900)
async def test_mcs_is_switched_off_and_on_while_a_remote_pod_keeps_running(federation):
    incident, target = Incident(federation), federation.planes["c2"]
    await opt_in(federation, NAMESPACE)
    await incident.source.add_nodes(1, cpu="2", prefix="home")
    await target.add_nodes(1, cpu="16")
    for name in ("remote", "deleted"):
        await incident.create(name, cluster="c2")
        await incident.wait_for_node(name)
    remote = await target.api.get(path(NAMESPACE, f"c1-{NAMESPACE}-remote"))

    await switch_with_running_agents(incident)
    await switch_without_agents_and_nats(incident)

    await incident.wait("remote", lambda item: condition(item, "Ready")["status"] == "True")
    delegates = [each["metadata"] for each in await target.api.items(path(NAMESPACE))]
    assert {each["name"] for each in delegates} == {
        f"c1-{NAMESPACE}-{name}" for name in ("remote", "large", "pinned", "gated-large")
    }
    assert remote["metadata"]["uid"] in {each["uid"] for each in delegates}
    await check_log(federation)
    for process in target.processes.values():
        process.kill()
    output = await incident.mcs("cluster off c2 typo c1")
    assert "c1: mcs is switched off" in output
    assert "cannot finish switching mcs off in c2, typo" in output
