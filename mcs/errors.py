"""The exceptions of mcs, and what their catcher does.

McsError
  BadName                 a cluster or pod name that is not allowed: report it
  BadQuantity             not a Kubernetes quantity: report it
  BadSubject              not a subject of the log: skip the message
  BadFrame                not a frame: skip the message
  BadManifest             a saved pod or a YAML text that cannot be read: skip or report it
  BadGroup                annotations that describe no group of pods: report it
  BadSettings             a wrong option or file: report it
  BadSeal                 a message that is not sealed to this process: ask again
  NotReady                what was installed does not run: report it
  NoSuchMoment            the log does not contain that moment: report it
    BeforeLog             it is before the log begins: take the beginning, or report it
  LogError
    AppendRejected        another append came first: read on (scheduler: stand by)
    Uncertain             no answer; the append may be stored: find out before anything else
    Unavailable           nothing was stored: try again
      LogFull             the server has no room: as above, and trim the log
      NoResponders        no process subscribes to that subject now: ask again
      Refused             the process that was asked answers that it failed: report it
      NoAnswer            another cluster does not answer, though the log does: ask again
    LogLost               the log lost messages, or is another one: stop
      NoStream            the stream does not exist: at a start wait for it, later stop
    TooLarge              the message exceeds the server's limit: split or reject it
    BadSnapshot           a snapshot that cannot be used: take an older one, or the log
      NewerFormat         a newer version of mcs wrote it: as above, or use that version
  ClusterError
    NotFound              404
    AlreadyExists         409 on create
    Conflict              409 on everything else: read again
    Forbidden             403: permissions, quota or admission, in the API server's words
    Invalid               400 or 422: the object is wrong, in the API server's words
    Expired               410: list again
    Busy                  429 or 503 with Retry-After: wait
    Unreachable           no answer, or 5xx: the request may have taken effect
  LeadershipLost          another agent leads this cluster: stop, and stand by
"""

from __future__ import annotations

from typing import Final


class McsError(Exception):
    """Base of all exceptions that mcs raises on purpose."""


class BadName(McsError):
    """A cluster, pod or namespace name that is not allowed."""


class BadQuantity(McsError):
    """Not a Kubernetes quantity."""


class BadSubject(McsError):
    """Not a subject of the log."""


class BadFrame(McsError):
    """Bytes that are not a frame, or a frame on a wrong subject."""


class BadManifest(McsError):
    """A manifest that cannot be read: a YAML text, or a pod saved on a proxy or in a decision."""


class BadGroup(McsError):
    """Annotations of a pod that do not describe a group."""


class BadSettings(McsError):
    """A wrong option, environment variable or file."""


class BadSeal(McsError):
    """A sealed message that this process cannot open, or a key that cannot seal."""


class NotReady(McsError):
    """What was installed does not run; the message has the reason and the remedy."""


class NoSuchMoment(McsError):
    """A moment before the log's head, beyond its end, or in the future."""


class BeforeLog(NoSuchMoment):
    """A moment before the log's head."""


class LogError(McsError):
    """A failure of the event log."""


class AppendRejected(LogError):
    """The stream does not end at the expected sequence: another append came first."""

    def __init__(self, expected: int, actual: int | None = None) -> None:
        super().__init__(
            f"append rejected: expected last sequence {expected}, the stream has {actual}"
        )
        self.expected = expected
        self.actual = actual


class Uncertain(LogError):
    """An append got no answer; the message may be stored."""


class Unavailable(LogError):
    """The log cannot be reached; nothing was stored."""


class LogFull(Unavailable):
    """The server has no room for the message; nothing was stored."""


class Refused(Unavailable):
    """The process that was asked answers, but only that it failed or refuses."""


class NoResponders(Unavailable):
    """No process subscribes to the subject of a request, so none received it."""


class NoAnswer(Unavailable):
    """Another cluster does not answer, though the log can be reached."""


REMEDY: Final = (
    "see whether NATS runs with all its servers and its own disk (docs/operating.md, The log lost "
    "events); restore a backup only if it does: that loses the newest events"
)
LOST: Final = f"the log lost acknowledged messages; {REMEDY}"


class LogLost(LogError):
    """The log lost messages that were read before, or is another log."""


class NoStream(LogLost):
    """The stream does not exist, not yet or not any more."""


class TooLarge(LogError):
    """A message is larger than the server accepts."""


class BadSnapshot(LogError):
    """A snapshot that is damaged, of another version, or of another log."""


class NewerFormat(BadSnapshot):
    """A snapshot that a newer version of mcs wrote."""


class ClusterError(McsError):
    """A request to an API server failed. ``message`` is the server's, ``where`` the request
    (``create pods/binding default/a at https://…``).
    """

    def __init__(self, message: str, *, code: int = 0, reason: str = "", where: str = "") -> None:
        super().__init__(f"{where}: {message}" if where else message)
        self.message = message
        self.where = where
        self.code = code
        self.reason = reason


class NotFound(ClusterError):
    """404: there is no such object or kind."""


class AlreadyExists(ClusterError):
    """409 on create: an object of that name exists."""


class Conflict(ClusterError):
    """409: a precondition (uid, resourceVersion) failed, or the pod is already bound."""


class Forbidden(ClusterError):
    """403: missing permissions, a quota, or an admission plugin."""


class Invalid(ClusterError):
    """400 or 422: the API server will never accept this object."""


class Expired(ClusterError):
    """410: the resourceVersion is too old; list again."""


class Busy(ClusterError):
    """429, or 503 with Retry-After: wait ``retry_after_s`` seconds."""

    def __init__(
        self, message: str, *, code: int = 429, retry_after_s: float = 1.0, where: str = ""
    ) -> None:
        super().__init__(message, code=code, reason="TooManyRequests", where=where)
        self.retry_after_s = retry_after_s


class Unreachable(ClusterError):
    """No answer, or 5xx: a write may have taken effect."""


class LeadershipLost(McsError):
    """Another agent leads this cluster; this one must stop."""
