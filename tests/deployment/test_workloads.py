"""The probes of the Deployments do not kill a process that is slow on a busy node."""

import pytest
import yaml

from mcs.deployment.manifests import render_agent_manifests, render_scheduler_manifests
from mcs.deployment.workloads import DeploymentSettings

SETTINGS = DeploymentSettings(image="r/mcs:1", namespace="mcs-system", nats="nats://nats:4222")


@pytest.mark.parametrize(
    "text", [render_agent_manifests(SETTINGS, cluster="c1"), render_scheduler_manifests(SETTINGS)]
)
def test_probes_allow_two_minutes_to_start_and_thirty_seconds_to_respond(text):
    objects = [each for each in yaml.safe_load_all(text) if each and each["kind"] == "Deployment"]
    containers = [
        container
        for each in objects
        for container in each["spec"]["template"]["spec"]["containers"]
    ]
    assert containers
    for container in containers:
        starting, living = container["startupProbe"], container["livenessProbe"]
        assert starting["failureThreshold"] * starting["periodSeconds"] >= 120
        assert living["failureThreshold"] * living["periodSeconds"] >= 30
        # A probe must be pending whenever a busy scheduler is between two cycles.
        assert living["timeoutSeconds"] >= living["periodSeconds"]
