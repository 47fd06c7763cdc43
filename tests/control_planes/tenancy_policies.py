"""Builds TenancyPolicies for real control planes."""

from tests.control_planes.pods import DOMAIN

NAMESPACES = "/api/v1/namespaces"


def build_policy(sources, name="default"):
    header = {"apiVersion": f"{DOMAIN}/v1", "kind": "TenancyPolicy", "metadata": {"name": name}}
    return {**header, "spec": {"sources": sources}}
