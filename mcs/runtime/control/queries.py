"""Queries of application developers, which an agent forwards to the query server.

An agent may read only the events that concern its own cluster, so it cannot answer a query itself.
The agent's API server checks the user's permissions. The query server then limits the answer to the
namespace of the request and to the cluster in the NATS subject.

The agent never decodes the body of a request or of a response. `mcs.query.scoped.messages` defines
those bodies. Processes of different versions exchange these messages, so field names must not
change.
"""

from __future__ import annotations

import logging
from enum import StrEnum
from typing import Final

import msgspec

from mcs.errors import BadSettings, NoResponders, Refused, TooLarge, Unavailable
from mcs.events import subjects
from mcs.ports import RequestReplyClient

QUERIES: Final = "queries"
"""The last token of the NATS subject on which an agent sends queries."""
MAX_BODY_BYTES: Final = 1000 * 1024
"""The size limit of an encoded query or answer, so that its NATS message stays below 1 MiB."""
QUERY_TIME_LIMIT_S: Final = 20
"""The time after which the query server abandons a query, including the time in its queue."""
FORWARD_TIMEOUT_S: Final = QUERY_TIME_LIMIT_S + 4
"""How long an agent waits for the query server.

This timeout must stay below 30 seconds, after which the API server stops waiting for the agent.
"""

_CHECK_SERVER: Final = "ask your administrator to check the Deployment mcs-query-server"
_logger = logging.getLogger(__name__)


class QueryKind(StrEnum):
    """The command that a query implements: `mcs get`, `mcs why` or `mcs ask`."""

    PODS = "pods"
    CLAIMS = "claims"
    WHY = "why"
    ASK = "ask"


class QueryRequest(msgspec.Struct, frozen=True, kw_only=True):
    """A query about the pods that were created in one cluster.

    Attributes:
        kind: The type of the query, which determines the type of `body`.
        namespace: The only namespace that the answer may describe.
        all_namespaces: Whether the answer may describe every namespace of the cluster. If so,
            `namespace` is ignored. An empty `namespace` never means all namespaces.
        namespace_created_ns: The Unix time at which the namespace was created, or 0. An earlier
            namespace with the same name may have belonged to another tenant.
        body: The encoded arguments of the query.
    """

    kind: QueryKind
    namespace: str = ""
    all_namespaces: bool = False
    namespace_created_ns: int = 0
    body: bytes = b""


class QueryResponse(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The answer to a query, or the reason why there is no answer.

    Attributes:
        body: The compressed answer.
        error_kind: The name of the exception class, such as `NotInLog`, if the query failed.
        error: The error message for the user.
    """

    body: bytes = b""
    error_kind: str = ""
    error: str = ""


def build_error_response(kind: type[Exception], message: str) -> QueryResponse:
    """Build a response that makes the user's command fail with an exception of the given class."""
    return QueryResponse(error_kind=kind.__name__, error=message)


async def forward_query(
    requests: RequestReplyClient, cluster: str, request: QueryRequest
) -> QueryResponse:
    """Send an authorized query to the query server, and return the response for the user.

    This function returns within `FORWARD_TIMEOUT_S`, and reports every failure in the response.

    Args:
        requests: The agent's connection to NATS.
        cluster: The agent's own cluster. NATS rejects any other name.
        request: A query whose namespace the user is allowed to read.
    """
    subject = subjects.build_request_subject(subjects.SCHEDULER, cluster, QUERIES)
    try:
        data = await requests.ask(
            subject, msgspec.msgpack.encode(request), timeout_s=FORWARD_TIMEOUT_S
        )
        return msgspec.msgpack.decode(data, type=QueryResponse)
    except TooLarge:
        return build_error_response(
            BadSettings, "the query is too large for a NATS message: send fewer objects at once"
        )
    except NoResponders:
        return build_error_response(
            Unavailable,
            "the mcs query server is not running, is still starting, or is not installed because "
            f"the scheduler's installation is older than the agent's: {_CHECK_SERVER}",
        )
    except (Refused, msgspec.DecodeError) as error:
        _logger.warning("the query server failed to answer a query: %s", error)
        return build_error_response(Unavailable, f"the mcs query server failed: {_CHECK_SERVER}")
    except Unavailable as error:
        # Log the exception instead of returning it to the user, because its text can contain the
        # address of NATS, which only administrators need to know.
        _logger.warning("cannot forward a query: %s", error)
        return build_error_response(
            Unavailable,
            f"the mcs agent of cluster {cluster} got no response through NATS: try again, or ask "
            "your administrator to run `mcs check`",
        )
