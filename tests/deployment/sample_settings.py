"""Example settings for the generator of manifests."""

from mcs.deployment.workloads import DeploymentSettings

SETTINGS = DeploymentSettings(image="r/mcs:1", namespace="mcs-system", nats="nats://nats:4222")
