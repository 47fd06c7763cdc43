"""Two clusters in which the same clients run as a local pod and as a remote pod.

The namespaces `default` and `data` are open to the target. Each of them has the clients `local` and
`remote`. The backends are `near-0`, `near-1` and `unready` in the source, and `far` in the target.
"""

# ruff: noqa: T201 (pytest shows the output of a failed test)

import asyncio
import contextlib
import json
import random
import sysconfig
from pathlib import Path

from mcs.names import TARGET_LABELS, Keys
from tests.containers.python import with_python
from tools.cluster.controlplane import Options
from tools.federation import OPEN_NAMESPACE, Federation
from tools.polling import eventually

KEYS = Keys()
REMOTE = {KEYS.elect_annotation: "", KEYS.clustername_annotation: "c2"}
PROBE = ["python3", "-c", (Path(__file__).parent / "service_probe.py").read_text()]
PACKAGES = sysconfig.get_path("purelib")
NAMESPACES = "default", "data"
PORTS = {"a": 7000, "b": 7001}
LIMIT_S = 180
BACKENDS = {
    "near-0": {"site": "near", "role": "primary"},
    "near-1": {"site": "near"},
    "far": {"site": "far", "role": "primary"},
    "unready": {"site": "unready"},
}
SELECTORS = [
    *({"site": site} for site in ("near", "far", "unready", "nowhere")),
    *({"role": "primary"}, {"app": "backend"}),
]
PORT_LISTS = [
    [{"port": 7000}],
    [{"name": "a", "port": 80, "targetPort": 7000}],
    [{"name": "a", "port": 80, "targetPort": "a"}, {"name": "b", "port": 7001}],
]


def build_object(kind, name, namespace, spec, **metadata):
    metadata = {"name": name, "namespace": namespace, **metadata}
    return {"apiVersion": "v1", "kind": kind, "metadata": metadata, "spec": spec}


def build_pod(name, namespace, command, labels, *, is_remote=False, folders=(), **container):
    container = {"name": "main", "image": "shell", "command": command, **container}
    container["env"] = [{"name": "PYTHONPATH", "value": PACKAGES}]
    spec = {"containers": [container], "terminationGracePeriodSeconds": 0}
    annotations = REMOTE if is_remote else {}
    spec = with_python(spec, *folders, PACKAGES)
    return build_object("Pod", name, namespace, spec, labels=labels, annotations=annotations)


def build_backend(name, labels, namespace="default"):
    ports = [{"name": key, "containerPort": port} for key, port in PORTS.items()]
    probe = {"tcpSocket": {"port": 9 if name == "unready" else 7001}, "periodSeconds": 3}
    pod = build_pod(
        *(name, namespace, [*PROBE, "serve", json.dumps([*PORTS.values()])], labels),
        is_remote=name == "far",
        ports=ports,
        readinessProbe=probe,
    )
    pod["spec"] |= {"hostname": name, "subdomain": "set"}
    return pod


def build_service(name, selector, ports, namespace="default", **spec):
    return build_object("Service", name, namespace, {"selector": selector, "ports": ports, **spec})


def generate_services(seed, count):
    """Return Services of all kinds. The first one gives the backends their host names."""
    generator = random.Random(seed)
    services = [build_service("set", {"app": "backend"}, PORT_LISTS[2], clusterIP="None")]
    for number in range(count):
        name, namespace = f"s{seed}-{number}", generator.choice(["default"] * 3 + ["data"])
        if generator.random() < 0.2:
            metadata = generator.choice(services)["metadata"]
            destination = f"{metadata['name']}.{metadata['namespace']}.svc.cluster.local"
            spec = {"type": "ExternalName", "externalName": destination}
            if not any(each["spec"] == spec for each in services) and "-x" not in destination:
                services.append(build_object("Service", f"{name}-x", namespace, spec))
            continue
        service = build_service(
            *(name, generator.choice(SELECTORS), generator.choice(PORT_LISTS), namespace),
            publishNotReadyAddresses=generator.random() < 0.3,
        )
        service["spec"] |= {"clusterIP": "None"} if generator.random() < 0.5 else {}
        services.append(service)
    return services


def describe_for_probe(service, services):
    """Return what `service_probe.describe_service` must look at."""
    spec, metadata = service["spec"], service["metadata"]
    if name := spec.get("externalName", "").partition(".")[0]:
        [destination] = [each for each in services if each["metadata"]["name"] == name]
        described = describe_for_probe(destination, services)
        return described | metadata | {"hosts": [], "has_srv": False}
    is_headless, backends = spec.get("clusterIP") == "None", 0
    for pod, labels in BACKENDS.items() if metadata["namespace"] == "default" else ():
        is_selected = spec["selector"].items() <= (labels | {"app": "backend"}).items()
        backends += is_selected and (pod != "unready" or bool(spec.get("publishNotReadyAddresses")))
    ports = [
        PORTS.get(each.get("name", "a")) if is_headless else each["port"] for each in spec["ports"]
    ]
    hosts = [*BACKENDS] if metadata["name"] == "set" else []
    return metadata | {"ports": ports, "hosts": hosts, "backends": backends, "has_srv": True}


async def wait_until_ready(plane, name, namespace="default"):
    def is_ready(pod):
        conditions = pod["status"].get("conditions", ())
        return any(each["type"] == "Ready" and each["status"] == "True" for each in conditions)

    await plane.api.wait(f"/api/v1/namespaces/{namespace}/pods/{name}", is_ready, LIMIT_S)


@contextlib.contextmanager
def run_clusters(*folders, network_policies=False):
    """Start the clusters. The clients get read access to these folders of the host."""
    roles = {"c1": "--source", "c2": "--target"}
    options = Options(network_policies=network_policies)
    federation = Federation("c1", "c2", options=options, roles=roles, relays=True)

    async def start():
        await federation.start()
        source, target = federation.planes.values()
        for plane, labels in (source, {f"{TARGET_LABELS}c2": "services"}), (target, {}):
            for name in NAMESPACES:
                metadata = {"name": name, "labels": OPEN_NAMESPACE | labels}
                await plane.apply([{"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}])
                await plane.api.wait(f"/api/v1/namespaces/{name}/serviceaccounts/default", bool)
        pods = [build_backend(name, each | {"app": "backend"}) for name, each in BACKENDS.items()]
        pods += [
            build_pod(
                *(name, namespace, ["sleep", "7200"], {"app": "client", "team": namespace}),
                is_remote=name == "remote",
                folders=folders,
            )
            for namespace in NAMESPACES
            for name in ("local", "remote")
        ]
        await asyncio.gather(
            source.apply(pods), target.apply([build_backend("decoy", {"app": "decoy"})])
        )
        for metadata in (pod["metadata"] for pod in pods if pod["metadata"]["name"] != "unready"):
            await wait_until_ready(source, metadata["name"], metadata["namespace"])

    try:
        asyncio.run(start())
        yield federation
    except BaseException:
        print(federation.format_log_tails())
        raise
    finally:
        federation.close()


async def execute(federation, client, *command, namespace="default"):
    """Run a command in the client `local` or `remote`, and return its output."""
    cluster, pod = ("c1", client) if client == "local" else ("c2", f"c1-{namespace}-{client}")
    return await federation.planes[cluster].kubectl("exec", "-n", namespace, pod, "--", *command)


async def probe(federation, client, command, argument, namespace="default"):
    arguments = *PROBE, command, json.dumps(argument)
    return json.loads(await execute(federation, client, *arguments, namespace=namespace))


async def compare_services(federation, services):
    """Create the Services and decoys in the target, and wait until both clients see the same."""
    source, target = federation.planes.values()
    decoys = [
        build_service(each["metadata"]["name"], {"app": "decoy"}, PORT_LISTS[2])
        for each in services[1::2]
    ]
    await target.apply(decoys)
    await source.apply(services)
    pending = [describe_for_probe(each, services) for each in services]

    async def list_differences():
        reports = (
            probe(federation, each, "describe_services", pending) for each in ("local", "remote")
        )
        differences = {}
        for service, local, remote in zip([*pending], *await asyncio.gather(*reports), strict=True):
            # The short name of a Service in another namespace is not an open Service.
            if service["namespace"] != "default":
                del local[f"addresses of {service['name']}"]
            different = {
                key: (each, remote[key]) for key, each in local.items() if each != remote[key]
            }
            # Two empty reports would also be equal before the source itself knows the Service.
            reached = [each for each in local[f"port {service['ports'][0]}"] if ":" in each]
            if len(reached) != service["backends"]:
                different["backends"] = service["backends"], reached
            if different:
                differences[service["name"]] = different
            else:
                pending.remove(service)
        return differences

    await eventually(
        list_differences,
        accept=lambda differences: not differences,
        what="equal reports of the local and the remote client",
        timeout_s=LIMIT_S,
        interval_s=3,
    )
