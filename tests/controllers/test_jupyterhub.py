"""A real JupyterHub, whose notebook servers run in another cluster."""

import asyncio
import json
import subprocess
from contextlib import closing
from functools import partial
from pathlib import Path

import pytest
import urllib3

from tests.containers.recipes import allow_exec, get_recipe_page
from tests.containers.runs import LIMIT_S
from tests.containers.volumes import CLAIMS, list_disks
from tests.control_planes.pods import path
from tests.docs.pages import blocks
from tools.cluster.local_path import start_local_path_provisioner
from tools.installation.python_tools import locate_python
from tools.process.free_ports import reserve_port
from tools.process.processes import Process

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.needs("containerd", "coredns", "local-path-provisioner", "jupyterhub"),
]

PROJECT = Path(__file__).parents[2]
PODS = path("default")
SLICE = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/jupyter-ann-mcs-gateway"
NOTES = "/user/ann/api/contents/notes.txt"
TOKEN = "a-token-of-the-test"


class Hub:
    """JupyterHub with the configuration of the recipe."""

    def __init__(self, plane, folder):
        self._leases = [reserve_port(), reserve_port()]
        port, self.notebook_port = [lease.port for lease in self._leases]
        self.url = f"http://{plane.machine.host}:{port}"
        recipe = folder / "recipe.py"
        recipe.write_text(*blocks(get_recipe_page("jupyterhub"), "python"))
        self.process = Process(
            "jupyterhub",
            [
                locate_python("jupyterhub"),
                "-m",
                "jupyterhub",
                "-f",
                Path(__file__).with_name("hub.py"),
            ],
            log=folder / "hub.log",
            ready=lambda: self.ask("GET", "/hub/api/")[0] == 200,
            environment={
                "HUB": self.url,
                "JUPYTERHUB_CRYPT_KEY": "00" * 32,
                "KUBECONFIG": str(plane.kubeconfig),
                "NOTEBOOK_PORT": str(self.notebook_port),
                "PYTHONPATH": str(PROJECT),
                "RECIPE": str(recipe),
                "TOKEN": TOKEN,
            },
        )

    def ask(self, method, path):
        """Send a request, and return the status (0 without a response) and the body."""
        headers = {"Authorization": f"token {TOKEN}"}
        try:
            answer = urllib3.request(
                method, self.url + path, headers=headers, retries=False, timeout=30
            )
        except urllib3.exceptions.HTTPError:
            return 0, None
        return answer.status, json.loads(answer.data or "null")

    async def shows(self, *ready):
        """Return whether the user's notebook servers have these readiness values.

        A server that is still stopping is not ready.
        """
        _, user = await asyncio.to_thread(self.ask, "GET", "/hub/api/users/ann")
        return [server["ready"] for server in user["servers"].values()] == [*ready]

    def close(self):
        self.process.kill()
        for lease in self._leases:
            lease.release()


async def forward(plane, reader, writer):
    """Forward a connection to the server's Service, since the hub is outside the cluster."""
    with closing(writer):
        found = await plane.api.wait(SLICE, lambda _: True)
        [address], [port] = found["endpoints"][0]["addresses"], found["ports"]
        there = await asyncio.open_connection(address, port["port"])
        with closing(there[1]):
            await asyncio.gather(copy(reader, there[1]), copy(there[0], writer))


async def copy(reader, writer):
    while data := await reader.read(65536):
        writer.write(data)
    writer.close()


async def opened(plane, page, *options):
    """Return the response that a node gets from the address of the server's Service."""
    spec = (await plane.api.get("/api/v1/namespaces/default/services/jupyter-ann"))["spec"]
    url = f"http://{spec['clusterIP']}:{spec['ports'][0]['port']}{page}"
    curl = ["curl", "-sSf", "--retry", "5", "--retry-all-errors", "--max-time", "30", url]
    command = [*plane.machine.enter_network, *curl, *options, "-H", f"Authorization: token {TOKEN}"]
    return json.loads(await asyncio.to_thread(subprocess.check_output, command))


async def test_a_remote_notebook_server_is_reachable_and_keeps_its_files(containers, tmp_path):
    source, target = containers.planes["source"], containers.planes["target"]
    await allow_exec(target)
    await asyncio.gather(*map(start_local_path_provisioner, (source, target)))
    await containers.allow_volumes("default")
    hub = Hub(source, tmp_path)
    service = await asyncio.start_server(partial(forward, source), "127.0.0.1", hub.notebook_port)
    try:
        await hub.process.start()
        assert hub.ask("POST", "/hub/api/users/ann")[0] == 201
        assert hub.ask("POST", "/hub/api/users/ann/server")[0] in (201, 202)
        await containers.wait("a notebook server", partial(hub.shows, True), LIMIT_S)
        [pod] = await source.api.items(PODS)
        assert (await opened(source, "/user/ann/api/status"))["kernels"] == 0
        notes = {"type": "file", "format": "text", "content": "my results"}
        await opened(source, NOTES, "-X", "PUT", "--data", json.dumps(notes))

        hub.process.kill()
        await hub.process.start()
        await containers.wait("a notebook server", partial(hub.shows, True), LIMIT_S)
        [same] = await source.api.items(PODS)
        assert same["metadata"]["uid"] == pod["metadata"]["uid"], "it outlives a restart of the hub"

        assert hub.ask("DELETE", "/hub/api/users/ann/server")[0] in (202, 204)
        await containers.wait("no notebook server", hub.shows, LIMIT_S)
        for plane in (source, target):
            assert await plane.api.items(PODS) == []

        assert hub.ask("POST", "/hub/api/users/ann/server")[0] in (201, 202)
        await containers.wait("a notebook server", partial(hub.shows, True), LIMIT_S)
        assert (await opened(source, NOTES))["content"] == "my results"
        [claim] = await source.api.items(CLAIMS)
        assert [cluster for cluster, _ in list_disks(containers, claim)] == ["target"]
    finally:
        service.close()
        hub.close()
