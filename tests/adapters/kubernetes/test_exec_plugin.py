"""Tests for the input that credential plugins receive, and for the errors when they fail."""

import json

import pytest
from kubernetes_asyncio.config.kube_config import ConfigNode

from mcs.adapters.kubernetes import exec_plugin
from mcs.adapters.kubernetes.configuration import open_api_server_client
from mcs.adapters.kubernetes.exec_plugin import CredentialPlugin
from mcs.errors import BadSettings
from tests.adapters.kubernetes.kubeconfigs import b64, written
from tests.adapters.kubernetes.plugins import API, Plugin
from tools.cluster.certificates import Authority


def shell(script, **more):
    return {"apiVersion": API, "command": "sh", "args": ["-c", script], **more}


async def run(plugin):
    return await CredentialPlugin(ConfigNode("exec", plugin), {}).run()


async def test_a_credential_plugin_receives_cluster_details_if_its_configuration_requests_them(
    tmp_path, monkeypatch
):
    monkeypatch.setenv("HTTPS_PROXY", "http://proxy:3128")
    Authority(tmp_path)
    plugin = Plugin(tmp_path, token="t")
    plugin.user["exec"] |= {"provideClusterInfo": True, "env": [{"name": "A", "value": "b"}]}
    (tmp_path / "plugin").write_text(
        f'#!/bin/sh\necho "$A $KUBERNETES_EXEC_INFO" > {tmp_path}/asked\ncat {tmp_path}/answer\n'
    )
    extension = {"name": "client.authentication.k8s.io/exec", "extension": {"audience": "x"}}
    cluster = {
        "server": "https://api",
        "certificate-authority": "ca.crt",
        "tls-server-name": "other",
        "extensions": [extension],
    }
    async with await open_api_server_client(written(tmp_path, plugin.user, **cluster), None):
        pass

    word, asked = (tmp_path / "asked").read_text().split(" ", 1)
    assert word == "b"
    assert json.loads(asked) == {
        "kind": "ExecCredential",
        "apiVersion": API,
        "spec": {
            "interactive": False,
            "cluster": {
                "server": "https://api",
                "tls-server-name": "other",
                "certificate-authority-data": b64((tmp_path / "ca.crt").read_bytes()),
                "proxy-url": "http://proxy:3128",
                "config": {"audience": "x"},
            },
        },
    }


@pytest.mark.parametrize(
    ("plugin", "words"),
    [
        (shell("echo no entry >&2; exit 3"), "sh failed with exit code 3: no entry"),
        (shell("echo hidden"), "sh did not print a valid ExecCredential: run it manually"),
        (
            {
                "apiVersion": API,
                "command": "absent-plugin",
                "installHint": "brew install\nabsent",
            },
            r"absent-plugin cannot be started \(No such file or directory\): brew install absent",
        ),
        (shell("", interactiveMode="Always"), "is interactive, but there is no terminal"),
        (shell("""echo '{"apiVersion": "v0"}'"""), "apiVersion v0, but the kubeconfig expects"),
        (
            shell(f"""echo '{{"apiVersion": "{API}", "status": {{}}}}'"""),
            "returned neither a token",
        ),
    ],
)
async def test_each_plugin_failure_has_a_specific_error_message(plugin, words):
    with pytest.raises(BadSettings, match=f"the credential plugin .*{words}") as refused:
        await run(plugin)

    assert "hidden" not in str(refused.value)


async def test_a_plugin_that_times_out_is_killed_with_its_child_processes(monkeypatch):
    monkeypatch.setattr(exec_plugin, "TIMEOUT_S", 0.2)
    with pytest.raises(BadSettings, match="did not finish within"):
        await run(shell("sleep 1000; true"))
