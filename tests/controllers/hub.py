"""Configures JupyterHub for a test: the recipe, and this machine's programs for its images."""

import os
import sys
from pathlib import Path

from jupyterhub.proxy import Proxy

from tests.containers.python import with_python

# JupyterHub writes its database and secrets to the working directory.
os.chdir(Path(os.environ["RECIPE"]).parent)
c = get_config()  # noqa: F821 (JupyterHub defines these names)
load_subconfig(os.environ["RECIPE"])  # noqa: F821


class Routes(Proxy):
    """A stand-in for JupyterHub's proxy that only keeps the routing table."""

    should_start = False
    table = {}

    async def add_route(self, routespec, target, data):
        self.table[routespec] = {"routespec": routespec, "target": target, "data": data}

    async def delete_route(self, routespec):
        self.table.pop(routespec, None)

    async def get_all_routes(self):
        return self.table


c.JupyterHub.proxy_class = Routes
c.JupyterHub.hub_bind_url = os.environ["HUB"]
# Notebook servers must survive a restart of the hub.
c.JupyterHub.cleanup_servers = False
c.JupyterHub.db_url = "sqlite:///hub.sqlite"
c.JupyterHub.authenticator_class = "dummy"
# Make the hub respond before the notebook server is ready.
c.JupyterHub.tornado_settings = {"slow_spawn_timeout": 0}
c.JupyterHub.services = [{"name": "test", "api_token": os.environ["TOKEN"]}]
scopes = ["admin:users", "admin:servers", "access:servers"]
c.JupyterHub.load_roles = [{"name": "test", "services": ["test"], "scopes": scopes}]

[notebook] = with_python({"containers": [{}]}, sys.prefix)["containers"]
c.KubeSpawner.port = int(os.environ["NOTEBOOK_PORT"])
# The test forwards this address to the server's Service.
c.KubeSpawner.pod_connect_ip = "127.0.0.1"
c.KubeSpawner.hub_connect_url = os.environ["HUB"]
c.KubeSpawner.cmd = ["python", "-m", "jupyterhub.singleuser", "--allow-root"]
c.KubeSpawner.environment = {each["name"]: each["value"] for each in notebook["env"]}
c.KubeSpawner.environment |= {"JUPYTERHUB_SINGLEUSER_APP": "jupyter-server", "HOME": "/tmp"}
c.KubeSpawner.volume_mounts = notebook["volumeMounts"]
c.KubeSpawner.volumes = with_python({"containers": []}, sys.prefix)["volumes"]
# Zero to JupyterHub gives each user a home volume in the same way.
c.KubeSpawner.storage_pvc_ensure = True
c.KubeSpawner.storage_capacity = "10Gi"
c.KubeSpawner.volumes += [{"name": "home", "persistentVolumeClaim": {"claimName": "{pvc_name}"}}]
c.KubeSpawner.volume_mounts += [{"name": "home", "mountPath": "/home/jovyan"}]
c.KubeSpawner.notebook_dir = "/home/jovyan"
c.KubeSpawner.poll_interval = 1
# The timeouts are long because other tests share the CPU.
c.KubeSpawner.start_timeout = c.KubeSpawner.http_timeout = 300
