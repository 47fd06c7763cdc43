"""PlacementQueries, which let users query mcs with only their kubeconfig.

A command such as `kubectl mcs why` creates a PlacementQuery as a dry run. A mutating webhook of the
agent writes the answer into the object's status, and the API server returns the object without
storing it.

Every authenticated user may create a PlacementQuery, as with a SelfSubjectAccessReview. The API
server then checks in two places that the user may list the pods that the query is about. The
webhook's match condition keeps unauthorized queries from reaching the agent, and an admission
policy rejects those queries with an error.

The kind is cluster-scoped. For a namespaced kind, the API server's errors would reveal to every
user which namespaces exist.
"""

from __future__ import annotations

from typing import Final

from mcs.admission.policies import (
    build_admission_policy,
    build_policy_binding,
    build_refusing_validation,
    build_resource_rule,
)
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import CamelCaseStruct, Kind, Object
from mcs.names import Keys

QUERIES_POLICY: Final = "mcs-queries"
QUERY_PLURAL: Final = "placementqueries"
NOT_AUTHORIZED_MESSAGE: Final = (
    "a PlacementQuery needs permission to list the pods that it is about"
)
"""The admission policy's error for a user who may not list pods. Commands look for this text."""

# With an empty namespace, the authorizer checks the permission for all namespaces.
_MAY_LIST_PODS: Final = (
    "authorizer.group('').resource('pods').namespace(object.spec.podNamespace)"
    ".check('list').allowed()"
)
_IS_DRY_RUN: Final = "request.?dryRun.orValue(false)"
QUERY_CONDITIONS: Final = {"dry-run": _IS_DRY_RUN, "may-list-pods": _MAY_LIST_PODS}
"""The match conditions of the webhook.

The agent does not authorize queries itself, so these conditions must filter out unauthorized ones.
"""


class PlacementQuerySpec(CamelCaseStruct, frozen=True, kw_only=True):
    """The question in a PlacementQuery.

    Attributes:
        pod_namespace: The namespace that the query is about, or "" for all namespaces.
        command: The type of the query, such as `why`.
        arguments: The compressed arguments, which only the query server decodes.
    """

    pod_namespace: str
    command: str
    arguments: bytes = b""


class PlacementQueryStatus(CamelCaseStruct, frozen=True, kw_only=True):
    """The answer to a PlacementQuery.

    Attributes:
        answer: The compressed answer, if the query succeeded.
        reason: The type of the error, if the query failed.
        message: The error message for the user.
    """

    answer: bytes = b""
    reason: str = ""
    message: str = ""


class PlacementQuery(Object, frozen=True, kw_only=True):
    """A PlacementQuery as the API server returns it. It has no status if no agent responded."""

    status: PlacementQueryStatus | None = None


def get_placement_query_kind(keys: Keys) -> Kind[PlacementQuery]:
    """Return the PlacementQuery kind, whose API group is the domain of `keys`."""
    api = f"{keys.domain}/v1"
    return Kind(PlacementQuery, "PlacementQuery", QUERY_PLURAL, api=api, namespaced=False)


def build_query_rule(keys: Keys) -> Json:
    """Build the resource rule with which the webhook and the policy match new PlacementQueries."""
    return build_resource_rule(["CREATE"], [QUERY_PLURAL], group=keys.domain, scope="Cluster")


def build_query_policy(keys: Keys) -> list[Json]:
    """Build the admission policy for PlacementQueries, and its binding.

    The policy rejects a query that is not a dry run, or whose user may not list the queried pods.
    """
    policy = build_admission_policy(
        QUERIES_POLICY,
        rules=[build_query_rule(keys)],
        conditions={},
        validations=[
            build_refusing_validation(
                "a PlacementQuery cannot be stored. Use `kubectl mcs`, which sends it as a dry run",
                unless=_IS_DRY_RUN,
            ),
            build_refusing_validation(NOT_AUTHORIZED_MESSAGE, unless=_MAY_LIST_PODS),
        ],
    )
    return [policy, build_policy_binding(QUERIES_POLICY)]
