"""Renders the Helm chart and the plain manifests, and reads the resulting objects."""

import subprocess

import yaml
from click.testing import CliRunner

from mcs.commands.manifests import manifests
from mcs.names import DEFAULT_DOMAIN
from tools.installation import parts
from tools.packaging.chart.__main__ import CHART


def helm(*arguments):
    """Run helm, assert that it succeeds, and return its output."""
    command = [parts.locate("helm")["helm"], *arguments]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def rendered(*values, namespace="mcs-system"):
    sets = [word for each in values for word in ("--set", each)]
    return objects(helm("template", "mcs", str(CHART), "--namespace", namespace, *sets))


def printed(*arguments):
    return objects(CliRunner().invoke(manifests, arguments, catch_exceptions=False).output)


def objects(text):
    """Parse manifests by kind, namespace and name. Skip the Namespace, which Helm creates."""
    found = {}
    for each in yaml.safe_load_all(text):
        if each["kind"] == "Namespace":
            continue
        if each["kind"] == "Deployment":
            for container in each["spec"]["template"]["spec"]["containers"]:
                container["env"] = {entry["name"]: entry for entry in container["env"]}
                if container["env"].get("MCS_DOMAIN", {}).get("value") == DEFAULT_DOMAIN:
                    # Setting the default value is equivalent to omitting the variable.
                    del container["env"]["MCS_DOMAIN"]
        name = (each["kind"], each["metadata"].get("namespace"), each["metadata"]["name"])
        assert name not in found
        found[name] = each
    return found


def environment(found, process):
    pod = found["Deployment", "mcs-system", f"mcs-{process}"]["spec"]["template"]["spec"]
    return {name: entry.get("value") for name, entry in pod["containers"][0]["env"].items()}


async def webhooks(plane):
    path = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations/mcs-elected-pods"
    return (await plane.api.get(path))["webhooks"]
