"""The installer and the chart of the previous release work after this version has held a schema."""

import compileall
import json
from pathlib import Path

import pytest

from mcs.events import SCHEMA
from mcs.events.held_schemas import HOLD_VALUE
from tests.deploy.charts import helm
from tests.install.recorded_settings import succeed
from tests.support.releases import RELEASE_BY_SCHEMA, extract_release
from tools.cluster import mcs_image
from tools.cluster.commands import BARE
from tools.cluster.controlplane import ControlPlane
from tools.cluster.fresh_clusters import FreshClusters
from tools.cluster.kubelet import NodeOptions
from tools.packaging.chart.__main__ import CHART

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak, pytest.mark.needs("git")]

HELD = max(RELEASE_BY_SCHEMA)


@pytest.fixture
def tree(tmp_path_factory):
    return Path(extract_release(RELEASE_BY_SCHEMA[HELD], tmp_path_factory)["PYTHONPATH"])


@pytest.mark.needs("containerd")
async def test_mcs_install_holds_the_schema_through_a_rollback_and_a_second_upgrade(tree, tmp_path):
    compileall.compile_dir(tree / "mcs", quiet=1)
    image = mcs_image.write_layer(tmp_path / "mcs-released.tar", tree)
    released = f"PYTHONPATH={tree} mcs"
    install_release = f"{released} install kind-c1 --image {image.stem}:1"
    upgrade = "mcs install kind-c1 --image mcs:2"
    node = NodeOptions(programs={image.stem: image})
    async with FreshClusters("c1", options={"c1": BARE}, node=node) as clusters:
        await succeed(clusters, install_release)
        assert "48 to 72 hours from now" in await succeed(clusters, f"{upgrade} --dry-run")

        output = await succeed(clusters, f"{upgrade} --set {HOLD_VALUE}={HELD}")
        assert "irreversible" not in output
        assert f"holds event schema {HELD}" in output
        assert f"{HOLD_VALUE}=null" in await succeed(clusters, "mcs check --context kind-c1")
        await succeed(clusters, "mcs erase --confirm")

        await succeed(clusters, install_release)
        await succeed(clusters, f"{released} check --context kind-c1")
        await succeed(clusters, f"{released} verify")
        assert f"(schema {HELD}, " in await succeed(clusters, "mcs version")

        assert f"holds event schema {HELD}" in await succeed(clusters, upgrade)
        output = await succeed(clusters, f"mcs install kind-c1 --set {HOLD_VALUE}=null")
        assert "48 to 72 hours from now" in output
        versions = json.loads(await succeed(clusters, "mcs version -o json"))
        assert versions["scheduler"]["schema"] == SCHEMA


@pytest.mark.needs("helm")
async def test_helm_rolls_back_a_release_that_holds_the_schema(tree):
    async with ControlPlane("c1", BARE) as plane:
        scope = ("--kubeconfig", str(plane.kubeconfig), "--namespace", "mcs-system")
        values = ("--set", "agent.enabled=false,scheduler.enabled=true")
        read = ("get", "deployment/mcs-scheduler", "--namespace=mcs-system", "--output=json")
        helm("install", "mcs", str(tree / "deploy/helm/mcs"), "--create-namespace", *scope, *values)

        held = ("--reset-then-reuse-values", "--set", f"{HOLD_VALUE}={HELD}")
        helm("upgrade", "mcs", str(CHART), *scope, *held)
        assert "MCS_HOLD_SCHEMA" in await plane.kubectl(*read)

        helm("rollback", "mcs", *scope)
        assert "MCS_HOLD_SCHEMA" not in await plane.kubectl(*read)
