"""With cert-manager, the documented command enables `kubectl mcs`, and upgrades do not undo it."""

import asyncio
import os

import pytest

from mcs.admission.registration import find_query_path_secret
from tests.deploy.charts import helm, webhooks
from tests.docs.pages import ROOT
from tests.docs.walkthrough import parse_blocks
from tools.cluster.controlplane import ControlPlane
from tools.installation import parts
from tools.packaging.chart.__main__ import CHART

pytestmark = [pytest.mark.needs("helm"), pytest.mark.kubernetes, pytest.mark.soak]


async def run_documented_command(plane):
    blocks = parse_blocks((ROOT / "docs/administration/certificates.md").read_text())
    (command,) = (each.text for each in blocks if "name: queries." in each.text)
    path = f"{parts.locate('kubernetes')['kubectl'].parent}{os.pathsep}{os.environ['PATH']}"
    environment = {"PATH": path, "HOME": str(plane.folder), "KUBECONFIG": str(plane.kubeconfig)}
    shell = await asyncio.create_subprocess_shell(command.removeprefix("$ "), env=environment)
    assert await shell.wait() == 0


async def test_the_secret_path_of_the_query_webhook_survives_helm_upgrade_and_kubectl_apply(
    tmp_path,
):
    values = "--set=agent.cluster=c1,agent.foreignCertificate=true"
    chart = ("mcs", str(CHART), "--namespace=mcs-system", values)
    manifest = tmp_path / "mcs.yaml"
    manifest.write_text(helm("template", *chart))

    async with ControlPlane("queries") as plane:

        async def read_secret():
            return find_query_path_secret({"webhooks": await webhooks(plane)})

        release = (*chart, f"--kubeconfig={plane.kubeconfig}")
        await asyncio.to_thread(helm, "install", *release, "--create-namespace")
        assert await read_secret() == ""

        await run_documented_command(plane)

        secret = await read_secret()
        assert secret
        await asyncio.to_thread(helm, "upgrade", *release)
        assert await read_secret() == secret
        await plane.kubectl("apply", f"--filename={manifest}")
        assert await read_secret() == secret
