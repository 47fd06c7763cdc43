"""An in-memory federation whose source lends a ServiceAccount to the target."""

import asyncio
import base64
import contextlib
import copy

from mcs.agent.controllers import CONTROLLERS
from mcs.kubernetes.kinds import CONFIG_MAPS, EVENTS, PODS, SECRETS, SERVICE_ACCOUNTS
from mcs.kubernetes.pods.identity import TOKEN_PATH
from mcs.ports import Stream
from tests.support.agent_federation import Federation
from tests.support.members import KEYS
from tools.polling import eventually

TO_C2 = "to.multicluster-scheduler/c2"
POD = {
    "metadata": {"name": "a", "annotations": {KEYS.elect_annotation: ""}},
    "spec": {
        "serviceAccountName": "runner",
        "containers": [
            {
                "name": "main",
                "image": "busybox",
                "volumeMounts": [{"name": "kube-api-access-x", "mountPath": TOKEN_PATH}],
            }
        ],
        "volumes": [
            {
                "name": "kube-api-access-x",
                "projected": {
                    "sources": [
                        {"serviceAccountToken": {"path": "token", "expirationSeconds": 3607}},
                        {"configMap": {"name": "kube-root-ca.crt"}},
                    ]
                },
            }
        ],
    },
}


class LendingFederation(Federation):
    def __init__(self, renewal_s):
        super().__init__()
        self.renewal_s = renewal_s
        self.contexts = {}

    async def _keep_context(self, context):
        self.contexts[context.name] = context
        await asyncio.Event().wait()

    def agent(self, cluster, *roles):
        return super().agent(
            cluster,
            *roles,
            controllers=(*CONTROLLERS, (roles[0], self._keep_context)),
            relay=True,
            token_renewal_s=self.renewal_s,
        )

    async def lend(self, value="enabled"):
        patch = {"metadata": {"labels": {TO_C2: value}}}
        await self.source.patch(SERVICE_ACCOUNTS, "runner", patch, namespace="default")

    async def create_pod(self, annotations=None):
        pod = copy.deepcopy(POD)
        pod["metadata"]["annotations"] |= annotations or {}
        return await self.source.create(PODS, pod, namespace="default")

    async def read_secrets(self, namespace="default"):
        return (await self.target.list(SECRETS, namespace=namespace)).items

    async def wait_for_token(self, *, other_than=None):
        async def find():
            tokens = [base64.b64decode(item.data["token"]) for item in await self.read_secrets()]
            return next((token for token in tokens if token != other_than), None)

        return await eventually(find)

    async def wait_for_event(self, reason):
        async def find():
            events = (await self.source.list(EVENTS, namespace="default")).items
            return next((event.message for event in events if event.reason == reason), None)

        return await eventually(find)

    def read_log(self):
        return b"".join(
            message.data for stream in Stream for message in self.broker.streams[stream].messages
        )


@contextlib.asynccontextmanager
async def running(renewal_s=1800.0):
    world = LendingFederation(renewal_s)
    ca = {"metadata": {"name": "kube-root-ca.crt"}, "data": {"ca.crt": "CA of c1"}}
    await world.source.create(CONFIG_MAPS, ca, namespace="default")
    await world.source.create(
        SERVICE_ACCOUNTS, {"metadata": {"name": "runner"}}, namespace="default"
    )
    await world.lend()
    async with world.running():
        yield world
