"""Normalized views of a pod object and its containers' output, for comparing two runs."""

import base64
import fnmatch
import json
import re

from mcs.names import GATE
from tests.docs.pages import sections

OURS = "multicluster.admiralty.io/"
# This is the only label that mcs adds to a delegate outside its own domain.
_BACKUP_LABEL = 'velero.io/exclude-from-backup="true"'
ENDED = ("Succeeded", "Failed")
STARTING = ("ContainerCreating", "PodInitializing")
_SECTIONS = sections("reference/pod-differences.md", level=2)
_PATTERN = re.compile(r"`(\.[^`\s]+)`")
# These sections of the manual list the fields that may differ in remote pods and in local pods.
ELSEWHERE, AT_HOME = (
    [text.replace("[", "[[]") for text in _PATTERN.findall(_SECTIONS[heading])]
    for heading in ("Fields that differ in a remote pod", "Pods that run in the source cluster")
)
# These fields differ while a pod that may run locally waits for a cluster.
GATED = [*(".metadata.finalizers*", f".spec.schedulingGates[[]{GATE}]*", ".spec.nodeName")]
# These keys identify the items of a list.
_KEYS = ("name", "type", "key", "ip", "mountPath")
_VARYING = (
    (re.compile(r"eyJ[\w-]+\.([\w-]+)\.[\w-]+"), lambda match: _claims(match[1])),
    (re.compile(r"\b100\.\d+\.\d+\.\d+\b"), "ADDRESS"),
    # The address of the Service `kubernetes` is the same in every run, so it is kept.
    (re.compile(r"\b10\.9[67]\.(?!0\.1\b)\d+\.\d+\b"), "SERVICE"),
    (re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+]\d\d:\d\d)"), "TIME"),
    (re.compile(r"\.\.\d{4}_\d\d_\d\d_[\d_.]+"), "..DATA"),
    (re.compile(r"kube-api-access-\w{5}"), "kube-api-access-…"),
    (
        re.compile(r"source-shapes-(\S+?\()[0-9a-f-]{36}\)"),
        r"\1UID)",
    ),  # The kubelet's messages contain the delegate's name.
    (re.compile(r"containerd://\w{64}"), "containerd://…"),
)


def settled(pod, phase=None):
    """Return whether the pod has reached its final state. `phase` is the phase it stays in."""
    status = pod.get("status", {})
    conditions = {each["type"]: each["status"] for each in status.get("conditions", [])}
    containers = [*status.get("initContainerStatuses", []), *status.get("containerStatuses", [])]
    reasons = [each["state"].get("waiting", {}).get("reason") for each in containers]
    return (
        status.get("phase") in (*ENDED, phase)
        or (pod["spec"]["restartPolicy"] == "Always" and conditions.get("Ready") == "True")
        or conditions.get("PodScheduled") == "False"
        or any(reason not in (None, *STARTING) for reason in reasons)
    )


def waits_for_cluster(pod):
    """Return whether no cluster accepts the pod, in which case only its condition says why."""
    conditions = {each["type"]: each for each in pod.get("status", {}).get("conditions", [])}
    return conditions.get("PodScheduled", {}).get("reason") == "WaitingForCluster"


def container_output(logs, pod):
    """Return each container's output lines by name and restart, from the node's `logs` folder."""
    metadata = pod["metadata"]
    folder = logs / f"{metadata['namespace']}_{metadata['name']}_{metadata['uid']}"
    return {
        f"{file.parent.name}/{file.stem}": _text(file.read_text(errors="backslashreplace"))
        for file in sorted(folder.glob("*/*.log"))
    }


def _text(log):
    """Return the text of a container's log; each line is `<time> <stream> <F or P> <text>`."""
    parts = [line.split(" ", 3)[2:] for line in log.split("\n") if line]
    return "".join(text + ("\n" if kind == "F" else "") for kind, text in parts)


def facts(value, names, path=""):
    """Flatten a JSON value into its leaves by path, and replace the texts in `names`."""
    if isinstance(value, dict) and value:
        found = [facts(each, names, f"{path}.{key}") for key, each in value.items()]
    elif isinstance(value, list) and value:
        found = [
            facts(each, names, f"{path}[{_key(each, index)}]") for index, each in enumerate(value)
        ]
    else:
        return {_neutral(path, names): _neutral(str(value), names)}
    return {path: leaf for each in found for path, leaf in each.items()}


def lines(output, names):
    """Convert the containers' output into comparable entries, numbering repeated lines."""
    found = {}
    for container, text in output.items():
        for line in _neutral(text, names).splitlines():
            if OURS not in line and not line.endswith(_BACKUP_LABEL):
                key = f"{container} {line}"
                found[key] = found.get(key, 0) + 1
    return found


def differences(plain, elected):
    """Return both values for each path that differs or exists on one side only."""
    return {
        path: (plain.get(path), elected.get(path))
        for path in sorted(plain.keys() | elected.keys())
        if plain.get(path) != elected.get(path)
    }


def _key(item, index):
    if isinstance(item, dict):
        for key in _KEYS:
            if key in item:
                return item[key]
    return index


def _neutral(text, names):
    for pattern, replacement in _VARYING:
        text = pattern.sub(replacement, text)
    for name, replacement in names.items():
        text = text.replace(name, replacement)
    return text


def _claims(payload):
    """Return the subject and the audience of a ServiceAccount token."""
    claims = json.loads(base64.urlsafe_b64decode(payload + "=" * (-len(payload) % 4)))
    return f"token of {claims['sub']} for {claims['aud']}"


def without_status(shown):
    """Return the flattened fields of a pod without its status, except for the phase."""
    return {
        path: value
        for path, value in shown.items()
        if path == ".status.phase" or not path.startswith(".status")
    }


def unexpected(plain, elected, documented):
    """Return the differences that docs/reference/pod-differences.md does not list."""
    return {
        path: values
        for path, values in differences(plain, elected).items()
        if not any(fnmatch.fnmatchcase(path, pattern) for pattern in documented)
    }
