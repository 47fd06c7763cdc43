"""Remote pods that serve clients, and clients for them, in two clusters with relays."""

import asyncio
from contextlib import contextmanager

from mcs.names import Keys
from tools.federation import Federation
from tools.polling import WaitTimeout, eventually

KEYS = Keys()
SOURCE, TARGET = "kind-c1", "kind-c2"
REMOTE = {KEYS.elect_annotation: "", KEYS.clustername_annotation: TARGET}
PODS = "/api/v1/namespaces/default/pods"
SLICES = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
STAND_IN_NAMESPACE = "mcs-system-stand-ins"
STAND_INS = f"/api/v1/namespaces/{STAND_IN_NAMESPACE}/pods"
ECHO_PORT, COUNT_PORT, CLOSED_PORT = 7000, 7001, 7002
LIMIT_S = 120.0

# Port 80 responds with the pod's name, and its path /cgi-bin/work uses about 10 ms of CPU time. The
# shell ignores SIGTERM, so the servers run until the end of the grace period.
_SERVERS = f"""
mkdir -p /tmp/web/cgi-bin && cd /tmp/web && hostname > index.html
printf '#!/bin/sh\\nfor i in $(seq 10000); do :; done; echo; echo done\\n' > cgi-bin/work
chmod +x cgi-bin/work
nc -ll -p {ECHO_PORT} -e cat &
nc -ll -p {COUNT_PORT} -e wc -c &
httpd -f -p 80 &
wait
"""


@contextmanager
def run_clusters(**options):
    """Start two clusters with relays, and a pod `client` in the source."""
    federation = Federation(SOURCE, TARGET, relays=True, **options)
    try:
        asyncio.run(federation.start())
        asyncio.run(
            federation.planes[SOURCE].apply(build_pod("client", build_server("client", {})))
        )
        asyncio.run(wait_until_ready(federation, "client"))
        yield federation
    finally:
        federation.close()


def build_server(app, annotations=REMOTE, *, grace_s=1):
    """Build the template of a pod that runs the servers, without declaring their ports."""
    container = {
        "name": "main",
        "image": "shell",
        "args": ["sh", "-c", _SERVERS],
        "resources": {"requests": {"cpu": "20m"}},
    }
    return {
        "metadata": {"labels": {"app": app}, "annotations": dict(annotations)},
        "spec": {"terminationGracePeriodSeconds": grace_s, "containers": [container]},
    }


def build_pod(name, template):
    metadata = {**template["metadata"], "name": name}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"]}


def build_deployment(name, template, replicas=1):
    selector = {"matchLabels": template["metadata"]["labels"]}
    spec = {"replicas": replicas, "selector": selector, "template": template}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}


def build_service(app, *ports, protocol="TCP", **spec):
    listed = [{"name": f"p{port}", "port": port, "protocol": protocol} for port in ports or [80]]
    spec = {"selector": {"app": app}, "ports": listed, **spec}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": app}, "spec": spec}


def get_ready_condition(pod):
    conditions = pod["status"].get("conditions", ())
    return next((each for each in conditions if each["type"] == "Ready"), {})


async def wait_for(federation, what, condition, timeout_s=LIMIT_S, **options):
    """Wait for a condition. A timeout shows the source's pods and Events, and the logs of mcs."""
    try:
        return await eventually(condition, what=what, timeout_s=timeout_s, **options)
    except WaitTimeout as error:
        source = federation.planes[SOURCE]
        error.add_note(await source.kubectl("get", "pods", "--all-namespaces", "--output=wide"))
        error.add_note(await source.kubectl("events", "--all-namespaces", "--types=Warning"))
        for log in source.machine.folder.glob(f"log/pods/{STAND_IN_NAMESPACE}_*/*/*.log"):
            error.add_note(f"{log.parts[-3]}: {log.read_text()[-600:]}")
        error.add_note(federation.format_log_tails())
        raise


async def list_pods(federation, app):
    return await federation.planes[SOURCE].api.items(f"{PODS}?labelSelector=app%3D{app}")


async def list_stand_ins(federation, pod):
    selector = f"{KEYS.stand_in_label}%3D{pod['metadata']['uid']}"
    return await federation.planes[SOURCE].api.items(f"{STAND_INS}?labelSelector={selector}")


async def wait_until_ready(federation, app, count=1):
    """Wait until an app has exactly `count` pods, which are all ready, and return them."""
    return await wait_for(
        federation,
        f"{count} ready pods of {app}",
        lambda: list_pods(federation, app),
        accept=lambda pods: (
            [get_ready_condition(pod).get("status") for pod in pods] == ["True"] * count
        ),
    )


async def run_in_client(federation, script):
    """Run a shell script in the source's pod `client`, and return its output and its errors."""
    command = ("exec", "client", "--", "sh", "-c", f"exec 2>&1; {script}; true")
    return await federation.planes[SOURCE].kubectl(*command)


async def fetch(federation, host, count=1, path="/"):
    """Request a page `count` times from the pod `client`, and return each response or error."""
    script = f"for i in $(seq {count}); do wget -q -O - http://{host}{path}; done"
    return (await run_in_client(federation, script)).splitlines()
