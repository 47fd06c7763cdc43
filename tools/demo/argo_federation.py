"""Two clusters with real containers, Argo in the first, and an S3 server for artifacts.

async with ArgoFederation("c1", "c2") as federation:
    workflow = await federation.run(WORKFLOW)  # in c1; its steps run wherever they ask for
"""

from contextlib import AsyncExitStack
from types import TracebackType
from typing import Self

from tools.cluster.api import Object
from tools.cluster.controlplane import NodeOptions
from tools.federation import Federation
from tools.installation import parts
from tools.servers.object_store import BUCKET, ObjectStore
from tools.third_party.argo import ArgoController, definitions

NAMESPACE = "default"
WORKFLOWS = f"/apis/argoproj.io/v1alpha1/namespaces/{NAMESPACE}/workflows"
ENDED = {"Succeeded", "Failed", "Error"}
_SECRET = "store"  # a Secret's name
_EXECUTOR = f"argoproj/argoexec:{parts.version_of('argo')}"


class ArgoFederation:
    """The clusters and their servers; an async context manager that cleans up at the end."""

    def __init__(self, source: str, *targets: str) -> None:
        programs = {"argoexec": parts.locate("argo")["argoexec"]}
        self.federation = Federation(source, *targets, node=NodeOptions(programs=programs))
        self.source = self.federation.planes[source]
        self._stack = AsyncExitStack()

    async def __aenter__(self) -> Self:
        async with AsyncExitStack() as stack:
            await stack.enter_async_context(self.federation)
            store = await stack.enter_async_context(ObjectStore())
            needs = await self.federation.mcs(
                *("manifests", "argo", "--namespace", NAMESPACE, "--installed")
            )
            for plane in self.federation.planes.values():
                # Garbage collectors that know the kind Workflow delete what belongs to none here.
                await plane.apply(definitions())
                await plane.apply(needs)
                await plane.kubectl(  # Argo ends daemons and sidecars by exec
                    *("create", "rolebinding", "mcs-agent-exec", f"--namespace={NAMESPACE}"),
                    *("--clusterrole=mcs-agent-exec", "--serviceaccount=mcs-system:mcs-agent"),
                )
            await self.source.apply(_credentials())
            assert self.source.machine is not None, "Argo's executor needs real containers"
            endpoint = f"{self.source.machine.host}:{store.port}"
            settings = {"artifactRepository": {"s3": _repository(endpoint)}}
            argo = ArgoController(self.source, executor=_EXECUTOR, settings=settings)
            self.argo = await stack.enter_async_context(argo)
            self._stack = stack.pop_all()
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        await self._stack.aclose()

    async def run(self, workflow: Object, timeout_s: float = 300.0) -> Object:
        """Submit a workflow and return it once it has ended."""
        created = await self.source.api.create(WORKFLOWS, workflow)
        path = f"{WORKFLOWS}/{created['metadata']['name']}"
        return await self.source.api.wait(path, _ended, timeout_s)


def _ended(workflow: Object) -> bool:
    return workflow.get("status", {}).get("phase") in ENDED


def _credentials() -> Object:
    """The Secret that steps mount; it follows them into other clusters."""
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": _SECRET, "namespace": NAMESPACE},
        "stringData": {"user": "argo", "password": "argo"},
    }


def _repository(endpoint: str) -> Object:
    return {
        "bucket": BUCKET,
        "endpoint": endpoint,
        "insecure": True,
        "accessKeySecret": {"name": _SECRET, "key": "user"},
        "secretKeySecret": {"name": _SECRET, "key": "password"},
    }
