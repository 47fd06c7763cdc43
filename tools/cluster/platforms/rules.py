"""The kinds of rules of which an imitated platform consists."""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from tools.cluster.api import Api, Object


@dataclass(frozen=True, kw_only=True)
class ImitatedCluster:
    """The cluster in which a rule runs.

    Attributes:
        api: A client with administrator permissions.
        folder: The control plane's folder, which contains its CA.
        index: The position of the cluster in its federation.
        address: The IP address on which the processes of the cluster listen.
        cidrs: The IP ranges of pods and Services.
    """

    api: Api
    folder: Path
    index: int
    address: str
    cidrs: tuple[str, ...]

    async def is_allowed(self, user: Object, **attributes: str) -> bool:
        """Return whether RBAC allows a request, given the `userInfo` of its sender."""
        spec = {"user": user["username"], "groups": user["groups"]}
        review = await self.api.create(
            "/apis/authorization.k8s.io/v1/subjectaccessreviews",
            {"spec": spec | {"resourceAttributes": attributes}},
        )
        return bool(review["status"]["allowed"])


class Refusal(Exception):
    """An admission rule refuses a request. The client receives the message."""


@dataclass(frozen=True, kw_only=True)
class AdmissionRule:
    """A rule that runs as a mutating webhook, before the webhooks of mcs.

    Attributes:
        admit: A function that receives the AdmissionRequest. It can change the metadata and spec of
            the request's object, or raise `Refusal`.
        resources: The resources to which the rule applies, in any API group.
        operations: The operations to which the rule applies.
        condition: A CEL expression that selects the requests, which saves calls to the webhook.
        reinvoked: Whether the rule runs again after other webhooks, as built-in plugins do.
    """

    admit: Callable[[ImitatedCluster, Object], Awaitable[None]]
    resources: tuple[str, ...]
    operations: tuple[str, ...] = ("CREATE", "UPDATE")
    condition: str = "true"
    reinvoked: bool = False


@dataclass(frozen=True)
class ControllerRule:
    """A rule that runs for each new or changed object in the collection at `path`."""

    path: str
    reconcile: Callable[[ImitatedCluster, Object], Awaitable[None]]


@dataclass(frozen=True, kw_only=True)
class Imitation:
    """Everything in which a platform differs from upstream Kubernetes.

    Attributes:
        version_suffix: The text that the API server appends to its version.
        verifies_kubelets: Whether the API server verifies the certificates of kubelets.
        address_types: The types of node addresses that the API server and metrics-server use.
        flags: Additional flags by process, as in `Options.flags`.
        configurations: The content of the API server's configuration files, by flag. The text
            `FOLDER` stands for the control plane's folder.
        objects: The objects that exist in a new cluster.
        admission: The admission rules.
        controllers: The controllers.
        servers: Functions that each start a server in the cluster's network.
    """

    version_suffix: str = ""
    verifies_kubelets: bool = True
    address_types: str = "InternalIP"
    flags: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    configurations: Mapping[str, str] = field(default_factory=dict)
    objects: tuple[Object, ...] = ()
    admission: tuple[AdmissionRule, ...] = ()
    controllers: tuple[ControllerRule, ...] = ()
    servers: tuple[Callable[[ImitatedCluster], Awaitable[object]], ...] = ()


def has_kubelet(node: Object) -> bool:
    """Return whether a node stands for a machine, on which a platform would run its agents."""
    runtime: str = node["status"]["nodeInfo"]["containerRuntimeVersion"]
    return runtime.startswith(("containerd:", "kwok"))
