"""The pods that the tests compare, and the objects that these pods refer to.

The pods come from pods.yaml. With `MCS_MANIFESTS=folder`, they are all pods and pod templates in
that folder's YAML files, such as a clone of a public repository. These pods lose their host mounts
and privileges, because their scripts run as root on this machine.
"""

import os
import re
from pathlib import Path

import yaml

from mcs.names import OPEN_NAMESPACE

FOLDER = Path(__file__).parent
NAMESPACE = "shapes"
# This namespace is for local pods, which run in the cluster where they are elected.
HOME = "home-shapes"
REPORT = "example.com/report"
# These keys in pods.yaml configure the test, and are not fields of a pod.
_OURS = ("stays",)


def pod(name, annotations=None, namespace=NAMESPACE):
    """Return the pod with this name, with `annotations` added."""
    spec = {key: value for key, value in TEMPLATES[name].items() if key not in _OURS}
    metadata = dict(spec.pop("metadata", {}))
    metadata["annotations"] = {**metadata.get("annotations", {}), **(annotations or {})}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": namespace, **metadata},
        "spec": spec,
    }


def objects(cluster, namespace=NAMESPACE):
    """Return the namespace and the objects that its pods refer to, for one cluster."""
    opened = {
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {"name": namespace, "labels": OPEN_NAMESPACE},
    }
    text = (FOLDER / "objects.yaml").read_text().replace("CLUSTER", cluster)
    found = [item for item in yaml.safe_load_all(text) if item]
    for item in found:
        if item["kind"] not in ("PriorityClass", "RuntimeClass"):
            item["metadata"]["namespace"] = namespace
    return [opened, *found]


def _written():
    """Return the pods of pods.yaml as complete manifests."""
    for name, fields in yaml.safe_load((FOLDER / "pods.yaml").read_text()).items():
        main = {"name": "main", "image": REPORT, **fields.pop("main", {})}
        containers = [main, *fields.pop("containers", [])]
        yield name, {"restartPolicy": "Never", **fields, "containers": containers}


def _found(folder):
    """Return the pods in the YAML files below a folder."""
    for path in sorted(Path(folder).rglob("*.y*ml")):
        try:
            documents = list(yaml.load_all(path.read_text(), yaml.CSafeLoader))
        except (yaml.YAMLError, UnicodeDecodeError):
            # A file that is not valid YAML is usually a Helm template.
            continue
        for number, spec in enumerate(_specs(documents)):
            name = re.sub("[^a-z0-9]+", "-", str(path.relative_to(folder)).lower())
            yield f"{name[-50:].strip('-')}-{number}", _tamed(spec)


def _specs(value):
    if isinstance(value, list):
        for each in value:
            yield from _specs(each)
    elif isinstance(value, dict):
        containers = value.get("containers")
        if isinstance(containers, list) and all("image" in each for each in containers):
            yield value
        else:
            yield from _specs(list(value.values()))


def _tamed(spec):
    """Return the pod spec without privileges and host access."""
    spec = {key: value for key, value in spec.items() if key not in ("hostPID", "hostIPC")}
    for volume in spec.get("volumes") or []:
        if volume.pop("hostPath", None):
            volume["emptyDir"] = {}
    for container in [*spec["containers"], *(spec.get("initContainers") or [])]:
        container.pop("securityContext", None)
        container.pop("volumeDevices", None)
    return spec


TEMPLATES = dict(
    _found(os.environ["MCS_MANIFESTS"]) if "MCS_MANIFESTS" in os.environ else _written()
)
