"""Exceptions that mcs raises, and how callers should handle each of them.

McsError
  BadName                 Invalid cluster or pod name. Report it.
  BadQuantity             Invalid Kubernetes quantity. Report it.
  BadSubject              The subject does not belong to the log. Skip the message.
  BadFrame                The message is not a valid frame. Skip it.
  BadManifest             A saved pod or a YAML text cannot be parsed. Skip or report it.
  BadGroup                Invalid pod group annotations. Report them.
  BadSettings             Invalid option or file. Report it.
  BadSeal                 This process cannot decrypt the message. Repeat the request.
  NotReady                An installed component is not running. Report it.
  NoSuchMoment            The point in time is outside the log. Report it.
    BeforeLog             It is before the start of the log. Use the start, or report it.
  LogError
    AppendRejected        Another writer appended first. Read on (a scheduler stands by).
    Uncertain             An append got no response. First find out whether it was stored.
    Unavailable           Nothing was stored. Retry.
      NotInstalled        No NATS server is configured or found. Say how to start.
      LogFull             NATS is out of storage. Trim the log and retry.
      NoResponders        No process subscribes to the subject. Retry.
      Refused             The receiver of a request responded with an error. Report it.
      NoAnswer            NATS is reachable, but another cluster does not respond. Retry.
    LogLost               The log lost messages or was replaced. Stop.
      NoStream            The stream does not exist. Wait for it at startup, otherwise stop.
    TooLarge              The message exceeds the server's limit. Split or reject it.
    BadSnapshot           The snapshot is unusable. Use an older one, or replay the log.
      NewerFormat         A newer mcs wrote the snapshot. Do the same, or use that version.
  ClusterError
    NotFound              HTTP 404.
    AlreadyExists         HTTP 409 on create.
    Conflict              HTTP 409 on any other request. Read the object again.
    Forbidden             HTTP 403. RBAC, a quota or admission denied the request.
    Invalid               HTTP 400 or 422. The object is invalid.
    Expired               HTTP 410. List the objects again.
    Busy                  HTTP 429, or 503 with Retry-After. Wait and retry.
    Unreachable           No response, or HTTP 5xx. The request may have taken effect.
  LeadershipLost          Another process is the leader. Stop and become a standby.
"""

from __future__ import annotations

from typing import Final


class McsError(Exception):
    """Base class of all exceptions that mcs raises deliberately."""


class BadName(McsError):
    """An invalid name of a cluster, pod or namespace."""


class BadQuantity(McsError):
    """A string that is not a valid Kubernetes resource quantity."""


class BadSubject(McsError):
    """A NATS subject that does not belong to the event log."""


class BadFrame(McsError):
    """A message that cannot be decoded as a frame, or a frame on the wrong subject."""


class BadManifest(McsError):
    """A YAML text or a saved pod manifest that cannot be parsed.

    Pod manifests are saved on proxies and in decisions.
    """


class CannotTell(McsError):
    """The pods of an object in a manifest depend on something that the manifest does not contain.

    The message gives the reason. It starts in lowercase and does not name the object.
    """


class BadGroup(McsError):
    """Invalid pod group annotations on a pod."""


class BadSettings(McsError):
    """An invalid option, environment variable or file."""


class BadSeal(McsError):
    """An encrypted message that this process cannot decrypt, or an invalid public key."""


class NotReady(McsError):
    """An installed component of mcs, such as the agent or NATS, is not running.

    The error message gives the reason and the remedy.
    """


class NoSuchMoment(McsError):
    """A point in time that is before the start of the log, after its end, or in the future."""


class BeforeLog(NoSuchMoment):
    """A point in time that is before the start of the log."""


class LogError(McsError):
    """Base class of errors of the event log."""


class AppendRejected(LogError):
    """A conditional append failed because the stream does not end at the expected sequence.

    This usually means that another writer appended first.

    Attributes:
        expected: The last sequence that the writer expected.
        actual: The last sequence of the stream, or None if the server did not report it.
    """

    def __init__(self, expected: int, actual: int | None = None) -> None:
        super().__init__(f"append rejected: expected last sequence {expected}, but it is {actual}")
        self.expected = expected
        self.actual = actual


class Uncertain(LogError):
    """An append got no response, so the message may or may not have been stored."""


class Unavailable(LogError):
    """The log is unreachable, and nothing was stored."""


class NotInstalled(Unavailable):
    """The user has no NATS credentials, and no NATS server runs on the default address."""


class LogFull(Unavailable):
    """The NATS server is out of storage, and nothing was stored."""


class Refused(Unavailable):
    """The receiver of a NATS request responded with an error, or denied the request."""


class NoResponders(Unavailable):
    """No process subscribes to the subject of a request, so the request was not delivered."""


class NoAnswer(Unavailable):
    """Another cluster does not respond to a request, although NATS is reachable."""


REMEDY: Final = (
    "check that all NATS servers are running with their original disks "
    "(docs/troubleshooting/nats.md#the-event-log-lost-events), and only then restore a backup, "
    "because a restore loses the newest events"
)
"""Advice for operators, appended to every error about messages that the log has lost."""
LOST: Final = f"the log lost acknowledged messages; {REMEDY}"


class LogLost(LogError):
    """The event log lost acknowledged messages, or was replaced by a different log."""


class NoStream(LogLost):
    """A JetStream stream of the log has not been created yet, or has been deleted."""


class TooLarge(LogError):
    """A message is larger than the NATS server accepts."""


class BadSnapshot(LogError):
    """A snapshot that is damaged, has an unsupported format, or belongs to a different log."""


class NewerFormat(BadSnapshot):
    """A snapshot that was written by a newer version of mcs."""


class ClusterError(McsError):
    """A request to a Kubernetes API server failed.

    Attributes:
        message: The error message from the API server.
        where: A description of the request, such as `create pods/binding default/a at https://…`.
        code: The HTTP status code, or 0 if there is none.
        reason: The `reason` field of the API server's Status response.
    """

    def __init__(self, message: str, *, code: int = 0, reason: str = "", where: str = "") -> None:
        super().__init__(f"{where}: {message}" if where else message)
        self.message = message
        self.where = where
        self.code = code
        self.reason = reason


class NotFound(ClusterError):
    """The Kubernetes object or its resource type does not exist (HTTP 404)."""


class AlreadyExists(ClusterError):
    """An object with the same name already exists (HTTP 409 on create)."""


class Conflict(ClusterError):
    """A uid or resourceVersion precondition failed, or the pod is already bound (HTTP 409)."""


class Forbidden(ClusterError):
    """RBAC, a resource quota or an admission plugin denied the request (HTTP 403)."""


class Invalid(ClusterError):
    """The API server rejected the object as invalid, so a retry is useless (HTTP 400 or 422)."""


class Expired(ClusterError):
    """The resourceVersion is too old, so the objects must be listed again (HTTP 410)."""


class Busy(ClusterError):
    """The API server is overloaded (HTTP 429, or 503 with Retry-After).

    Attributes:
        retry_after_s: The number of seconds to wait before the next attempt.
    """

    def __init__(
        self, message: str, *, code: int = 429, retry_after_s: float = 1.0, where: str = ""
    ) -> None:
        super().__init__(message, code=code, reason="TooManyRequests", where=where)
        self.retry_after_s = retry_after_s


class Unreachable(ClusterError):
    """The API server did not respond, or returned HTTP 5xx.

    If the request was a write, it may have taken effect.
    """


class LeadershipLost(McsError):
    """Another agent is the leader of this cluster, so this agent must stop."""


def flatten_errors(error: BaseException) -> list[BaseException]:
    """Return the individual exceptions of a possibly nested group, or else the error itself."""
    if isinstance(error, BaseExceptionGroup):
        return [leaf for nested in error.exceptions for leaf in flatten_errors(nested)]
    return [error]
