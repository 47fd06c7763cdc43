"""Processes load the generated classes of kubernetes_asyncio only if other code uses them."""

import subprocess
import sys

import pytest


def run_python(code):
    return subprocess.check_output([sys.executable, "-c", code], text=True).strip()


@pytest.mark.parametrize("component", ["relay", "agent", "cert_controller"])
def test_a_component_loads_no_generated_class(component):
    loaded = run_python(f"import sys, mcs.app.{component}; print(*sys.modules)").split()

    assert "kubernetes_asyncio.client.api_client" in loaded
    assert [name for name in loaded if ".client.models." in name or ".client.api." in name] == []


@pytest.mark.parametrize(
    "code",
    [
        "from kubernetes_asyncio.client import CoreV1Api, V1Pod",
        "from kubernetes_asyncio.client.models import *",
        "from kubernetes_asyncio import *; watch.Watch; V1Pod = client.models.V1Pod",
    ],
)
def test_a_program_that_imports_mcs_can_still_use_the_whole_library(code):
    program = f"import mcs.adapters.kubernetes.configuration\n{code}\nprint(V1Pod(kind='Pod').kind)"

    assert run_python(program) == "Pod"
