"""A federation with real containers, Argo in the first cluster, and an S3 server for artifacts.

Workflows are submitted to the first cluster, and their annotations determine where the steps run:

    async with ArgoFederation("c1", "c2") as federation:
        workflow = await federation.run(WORKFLOW)
"""

from contextlib import AsyncExitStack
from types import TracebackType
from typing import Self

from tools.cluster.api import Object
from tools.cluster.controlplane import NodeOptions
from tools.federation import Federation
from tools.installation import parts
from tools.servers.object_store import BUCKET, ObjectStore
from tools.third_party.argo import ArgoController, build_crds

NAMESPACE = "default"
WORKFLOWS_PATH = f"/apis/argoproj.io/v1alpha1/namespaces/{NAMESPACE}/workflows"
FINISHED_PHASES = {"Succeeded", "Failed", "Error"}
_SECRET_NAME = "store"
_EXECUTOR_IMAGE = f"argoproj/argoexec:{parts.get_version('argo')}"


class ArgoFederation:
    """A federation with Argo Workflows and an artifact store, used as an async context manager."""

    def __init__(self, source: str, *targets: str) -> None:
        programs = {"argoexec": parts.locate("argo")["argoexec"]}
        self.federation = Federation(source, *targets, node=NodeOptions(programs=programs))
        self.source = self.federation.planes[source]
        self._stack = AsyncExitStack()

    async def __aenter__(self) -> Self:
        async with AsyncExitStack() as stack:
            await stack.enter_async_context(self.federation)
            store = await stack.enter_async_context(ObjectStore())
            argo_manifests = await self.federation.mcs(
                *("manifests", "argo", "--namespace", NAMESPACE, "--installed")
            )
            for plane in self.federation.planes.values():
                # Install the CRDs in every cluster. A garbage collector that knows the Workflow
                # kind deletes objects whose owning Workflow does not exist in its cluster.
                await plane.apply(build_crds())
                await plane.apply(argo_manifests)
                # Argo stops daemons and sidecars with `exec`, so the agent needs that permission.
                await plane.kubectl(
                    *("create", "rolebinding", "mcs-agent-exec", f"--namespace={NAMESPACE}"),
                    *("--clusterrole=mcs-agent-exec", "--serviceaccount=mcs-system:mcs-agent"),
                )
            await self.source.apply(_build_s3_secret())
            assert self.source.machine is not None, "Argo's executor needs real containers"
            endpoint = f"{self.source.machine.host}:{store.port}"
            settings = {"artifactRepository": {"s3": _build_s3_repository(endpoint)}}
            argo = ArgoController(self.source, executor=_EXECUTOR_IMAGE, settings=settings)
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
        """Submit a workflow to the source cluster, and return it once it has finished."""
        created = await self.source.api.create(WORKFLOWS_PATH, workflow)
        path = f"{WORKFLOWS_PATH}/{created['metadata']['name']}"
        return await self.source.api.wait(path, _has_finished, timeout_s)


def _has_finished(workflow: Object) -> bool:
    return workflow.get("status", {}).get("phase") in FINISHED_PHASES


def _build_s3_secret() -> Object:
    """Return the Secret with the S3 credentials, which mcs copies to the target of each step."""
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": _SECRET_NAME, "namespace": NAMESPACE},
        "stringData": {"user": "argo", "password": "argo"},
    }


def _build_s3_repository(endpoint: str) -> Object:
    return {
        "bucket": BUCKET,
        "endpoint": endpoint,
        "insecure": True,
        "accessKeySecret": {"name": _SECRET_NAME, "key": "user"},
        "secretKeySecret": {"name": _SECRET_NAME, "key": "password"},
    }
