"""Credential plugins learn what kubectl tells them; those that do not work are explained."""

import json

import pytest
from kubernetes_asyncio.config.kube_config import ConfigNode

from mcs.adapters.kubernetes import exec_plugin
from mcs.adapters.kubernetes.configuration import open_client
from mcs.adapters.kubernetes.exec_plugin import Plugin as Program
from mcs.errors import BadSettings
from tests.adapters.kubernetes.plugins import API, Plugin
from tests.adapters.kubernetes.test_configuration import b64, written
from tools.cluster.certificates import Authority


def shell(script, **more):
    return {"apiVersion": API, "command": "sh", "args": ["-c", script], **more}


async def run(plugin):
    return await Program(ConfigNode("exec", plugin), {}).run()


async def test_a_plugin_learns_of_the_cluster_if_it_wants_to(tmp_path, monkeypatch):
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
    async with await open_client(written(tmp_path, plugin.user, **cluster), None):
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
        (shell("echo no entry >&2; exit 3"), "sh ended with 3: no entry"),
        (shell("echo hidden"), "sh does not print an ExecCredential; run it by hand"),
        (
            {
                "apiVersion": API,
                "command": "absent-plugin",
                "installHint": "brew install\nabsent",
            },
            r"absent-plugin cannot be started \(No such file or directory\): brew install absent",
        ),
        (shell("", interactiveMode="Always"), "asks the user, and there is no terminal"),
        (shell("""echo '{"apiVersion": "v0"}'"""), "gives v0, the kubeconfig asks for"),
        (shell(f"""echo '{{"apiVersion": "{API}", "status": {{}}}}'"""), "gives neither a token"),
    ],
)
async def test_a_plugin_that_gives_nothing_is_explained(plugin, words):
    with pytest.raises(BadSettings, match=f"the credential plugin .*{words}") as refused:
        await run(plugin)

    assert "hidden" not in str(refused.value)


async def test_a_silent_plugin_ends_with_what_it_started(monkeypatch):
    monkeypatch.setattr(exec_plugin, "ANSWER_S", 0.2)
    with pytest.raises(BadSettings, match="gives no answer within"):
        await run(shell("sleep 1000; true"))
