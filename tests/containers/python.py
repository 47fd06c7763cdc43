"""Mounts this machine's Python into test containers, whose images have only a shell."""

import sys
from pathlib import Path

FOLDERS = [sys.base_prefix, "/lib", "/lib64", "/usr/lib"]


def with_python(spec, *folders):
    """Return the pod spec with Python and the given host folders mounted in its containers."""
    wanted = [each for each in dict.fromkeys([*FOLDERS, *folders]) if Path(each).exists()]
    named = {f"host-{number}": folder for number, folder in enumerate(wanted)}
    mounts = [
        {"name": name, "mountPath": folder, "readOnly": True} for name, folder in named.items()
    ]
    path = {
        "name": "PATH",
        "value": ":".join(f"{folder}/bin" for folder in [*folders, *FOLDERS[:1], ""]),
    }
    containers = [
        {
            **each,
            "env": [path, *each.get("env", ())],
            "volumeMounts": [*each.get("volumeMounts", ()), *mounts],
        }
        for each in spec["containers"]
    ]
    volumes = [{"name": name, "hostPath": {"path": folder}} for name, folder in named.items()]
    return {**spec, "containers": containers, "volumes": [*spec.get("volumes", ()), *volumes]}
