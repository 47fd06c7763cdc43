"""Creates and deletes the pods of a plan, retrying while an API server or a webhook is down."""

import asyncio
import base64

from tests.control_planes.pods import path, pod
from tools.cluster.api import ApiError
from tools.polling import eventually

AGAIN_S = 0.3
# The run fails if creating a pod keeps failing for this long.
PATIENCE_S = 240.0
# Limit parallel requests, so that a restarted API server is not overloaded.
AT_ONCE = 16
SECRET = "hidden"


class Traffic:
    """A client that creates and deletes the pods of a plan in one namespace of c1.

    `deleted` holds the uids of the pods whose deletion it has requested.
    """

    def __init__(self, federation, recorder, namespace, planned_pods, *, hidden):
        """Prepare the traffic. `hidden` is the content of a Secret that some pods use."""
        self.deleted = set()
        # This maps the name of each pod to its uid.
        self.created = {}
        self._api = federation.planes["c1"].api
        self.namespace = namespace
        self._recorder, self._planned_pods = recorder, planned_pods
        self._hidden = hidden
        self._few = asyncio.Semaphore(AT_ONCE)

    async def run(self, clock):
        """Create and delete all pods; `clock` gives the seconds since the start of the run."""
        data = {"data": base64.b64encode(self._hidden.encode()).decode()}
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": SECRET}, "data": data}
        await self._api.create(f"/api/v1/namespaces/{self.namespace}/secrets", secret)
        async with asyncio.TaskGroup() as tasks:
            for planned in self._planned_pods:
                await asyncio.sleep(max(0.0, planned.at_s - clock()))
                tasks.create_task(self._live(planned))

    async def delete(self, name):
        """Delete a proxy, retrying until it succeeds."""
        uid = self.created[name]
        self.deleted.add(uid)

        async def try_to_delete():
            if self._recorder.records[uid].deleting or self._recorder.records[uid].gone:
                return True
            try:
                async with self._few:
                    await self._api.delete(path(self.namespace, name))
            except ApiError as error:
                return error.status == 404
            return False

        # Outages raise many kinds of errors. The timeout reports the last one.
        await eventually(
            try_to_delete, ignoring=(Exception,), timeout_s=PATIENCE_S, interval_s=AGAIN_S
        )

    def records(self):
        return self._recorder.proxies(self.namespace)

    async def _live(self, planned):
        await self._create(planned)
        if planned.delete_after_s:
            await asyncio.sleep(planned.delete_after_s)
            await self.delete(planned.name)

    async def _create(self, planned):
        body = self._manifest(planned)

        async def try_to_create():
            # An earlier attempt may have created the pod although it failed.
            if uid := self._uid(planned.name):
                return uid
            async with self._few:
                return (await self._api.create(path(self.namespace), body))["metadata"]["uid"]

        uid = await eventually(
            try_to_create, ignoring=(Exception,), timeout_s=PATIENCE_S, interval_s=AGAIN_S
        )
        self.created[planned.name] = uid
        await eventually(lambda: uid in self._recorder.records, timeout_s=PATIENCE_S)

    def _uid(self, name):
        return next((record.uid for record in self.records() if record.name == name), "")

    def _manifest(self, planned):
        source = {"secretRef": {"name": SECRET}}
        container = {"envFrom": [source]} if planned.secret else {}
        return pod(
            planned.name,
            namespace=self.namespace,
            cluster=planned.cluster,
            run_for=planned.run_for,
            cpu=planned.cpu,
            annotations=planned.notes,
            container={"resources": {"requests": {"cpu": planned.cpu}}, **container},
        )
