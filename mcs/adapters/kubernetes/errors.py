"""Translation of API server errors and connection errors into the exceptions of mcs.

An API server describes an error in a `Status` object. The exception class depends only on its code
and reason, and never on its text. See
https://kubernetes.io/docs/reference/kubernetes-api/common-definitions/status/
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec

from mcs.errors import (
    AlreadyExists,
    Busy,
    ClusterError,
    Conflict,
    Expired,
    Forbidden,
    Invalid,
    NotFound,
    Unreachable,
)

# If an error response is not a Status object, the error message quotes this many bytes of it.
MAX_QUOTED_BYTES: Final = 300
RETRY_AFTER_S: Final = 1.0
_INVALID_CODES: Final = frozenset({400, 405, 406, 413, 415, 422})


class StatusCause(msgspec.Struct):
    """One cause of a failed request (`v1.StatusCause`), of which mcs reads only `field`."""

    field: str = ""


class StatusDetails(msgspec.Struct, rename="camel"):
    """The machine-readable details of an error (`v1.StatusDetails`)."""

    retry_after_seconds: float = 0
    causes: tuple[StatusCause, ...] | None = None


class ApiStatus(msgspec.Struct):
    """The fields of a Kubernetes `v1.Status` object that mcs reads."""

    message: str = ""
    reason: str = ""
    code: int = 0
    details: StatusDetails | None = None


_UID_CAUSE: Final = StatusCause(field="metadata.uid")
_status_decoder: Final = msgspec.json.Decoder(ApiStatus)


def error_from_response(
    code: int, headers: Mapping[str, str], body: bytes, request_label: str
) -> ClusterError:
    """Return the exception that corresponds to an HTTP error response."""
    try:
        status = _status_decoder.decode(body)
    except (msgspec.DecodeError, UnicodeDecodeError):
        # The response body is not a Status object. It might be empty, or it might be the error page
        # of a load balancer or a network proxy.
        status = ApiStatus(message=body[:MAX_QUOTED_BYTES].decode(errors="replace").strip())
    return error_from_status(
        status, request_label, code=code, retry_after=headers.get("Retry-After", "")
    )


def error_from_status(
    status: ApiStatus, request_label: str, *, code: int = 0, retry_after: str = ""
) -> ClusterError:
    """Return the exception that corresponds to a Kubernetes `Status` object.

    Args:
        status: The decoded status.
        request_label: A description of the request, for the message.
        code: The HTTP status code, which is used if the status has no code.
        retry_after: The value of the Retry-After header, if any.
    """
    code = status.code or code
    message = status.message or f"HTTP {code}"
    delays_s = [float(retry_after)] if retry_after.isdigit() else []
    details = status.details
    if details is not None and details.retry_after_seconds:
        delays_s.append(details.retry_after_seconds)
    if code == 429 or (code == 503 and delays_s):
        wait_s = delays_s[0] if delays_s else RETRY_AFTER_S
        return Busy(message, code=code, retry_after_s=wait_s, where=request_label)
    error_type = _choose_error_type(code, status.reason)
    if error_type is Invalid and details is not None and _UID_CAUSE in (details.causes or ()):
        # A patch can include a UID to ensure that the object was not recreated. If the UID does not
        # match, the API server returns Invalid, because the field is immutable. Report Conflict
        # instead, as for any other failed precondition.
        error_type = Conflict
    if code == 401:
        message += " (the credentials are not accepted; check whether they have expired)"
    return error_type(message, code=code, reason=status.reason, where=request_label)


def _choose_error_type(code: int, reason: str) -> type[ClusterError]:
    if code == 409:
        return AlreadyExists if reason == "AlreadyExists" else Conflict
    if code in _INVALID_CODES:
        return Invalid
    if code >= 500 or code in {401, 408}:
        # These status codes indicate temporary failures. They include 401 (Unauthorized), because
        # an expired token will be renewed. Callers must not conclude from a 401 that the API server
        # rejected the object in their request.
        return Unreachable
    return {403: Forbidden, 404: NotFound, 410: Expired}.get(code, ClusterError)


def to_unreachable_error(error: Exception, request_label: str) -> Unreachable:
    """Convert a connection error or a timeout to an `Unreachable` exception."""
    text = str(error) or type(error).__name__
    if isinstance(error, TimeoutError):
        text = "the request timed out"
    return Unreachable(text, where=request_label)
