"""The NATS subject mappings that keep readers from using each other's consumers.

All readers share one namespace of JetStream consumer names. A name of the form `OWNER:NAME` is
reserved for the reader `OWNER`. A name without a colon is open to every reader that knows it.

A NATS wildcard matches only a whole token. A reader's account therefore adds a prefix to each
subject that names a consumer. The prefix consists of the response type, the stream, and the
consumer's name split at its colons:

    $JS.API.CONSUMER.INFO.DECISIONS.auditor-bob:x
    mcs.owner.singleton.DECISIONS.auditor-bob.x.:.$JS.API.CONSUMER.INFO.DECISIONS.auditor-bob:x

The account imports such subjects only for its own owner and for names without an owner, and the
account LOG removes the prefix again. The colon that ends the prefix cannot be faked, because a
split name contains no colons (decision 0029).
"""

from __future__ import annotations

from typing import Final

from mcs.kubernetes.json_data import Json

_PREFIX: Final = "mcs.owner"
_API: Final = "$JS.API.CONSUMER"
_ONE_RESPONSE: Final = "singleton"
_MANY_RESPONSES: Final = "stream"
_OPERATIONS: Final = {
    # Each key is a subject with the placeholders of a stream and a consumer. Its value is the
    # response type of the export.
    f"{_API}.CREATE.{{stream}}.{{name}}": _ONE_RESPONSE,
    f"{_API}.CREATE.{{stream}}.{{name}}.>": _ONE_RESPONSE,
    f"{_API}.DURABLE.CREATE.{{stream}}.{{name}}": _ONE_RESPONSE,
    f"{_API}.INFO.{{stream}}.{{name}}": _ONE_RESPONSE,
    f"{_API}.DELETE.{{stream}}.{{name}}": _ONE_RESPONSE,
    f"{_API}.MSG.NEXT.{{stream}}.{{name}}": _MANY_RESPONSES,
    # Acknowledgements and flow control have a second format, which starts with a JetStream domain
    # and the hash of an account.
    "$JS.ACK.{stream}.{name}.*.*.*.*.*": _ONE_RESPONSE,
    "$JS.ACK.*.*.{stream}.{name}.*.*.*.*.>": _ONE_RESPONSE,
    "$JS.FC.{stream}.{name}.*": _ONE_RESPONSE,
    "$JS.FC.*.*.{stream}.{name}.*": _ONE_RESPONSE,
}
_LARGEST_RANDOM_NAME: Final = 2**31 - 1

REMOVE_OWNER_PREFIX: Final[Json] = {f"{_PREFIX}.*.*.*.:.>": ">", f"{_PREFIX}.*.*.*.*.:.>": ">"}
"""Subject mappings with which the account LOG restores the original subjects."""


def build_owner_mappings() -> Json:
    """Build the subject mappings of a reader's account."""
    mappings: Json = {
        # A client that published directly under the prefix could fake the owner of a consumer.
        f"{_PREFIX}.>": "mcs.refused.>",
        # Many clients create ephemeral consumers without a name in the subject. NATS would then
        # accept any name in the payload, and update the consumer with that name. A name in the
        # subject takes precedence.
        f"{_API}.CREATE.*": (
            f"{_PREFIX}.{_ONE_RESPONSE}.$1.unnamed.:."
            f"{_API}.CREATE.$1.{{{{random({_LARGEST_RANDOM_NAME})}}}}"
        ),
    }
    for operation, response_type in _OPERATIONS.items():
        source = operation.format(stream="*", name="*")
        stream_position = operation.partition("{stream}")[0].count("*") + 1
        split_name = f"{{{{split({stream_position + 1},:)}}}}"
        prefix = f"{_PREFIX}.{response_type}.${stream_position}.{split_name}.:"
        mappings[source] = f"{prefix}.{_number_wildcards(source)}"
    return mappings


def list_owner_imports(owner: str, streams: tuple[str, ...]) -> list[str]:
    """Return the subjects that a reader imports to use its own and all unowned consumers."""
    return [
        f"{_PREFIX}.{response_type}.{stream}.{split_name}.:.>"
        for response_type in (_ONE_RESPONSE, _MANY_RESPONSES)
        for stream in streams
        for split_name in ("*", f"{owner}.*")
    ]


def build_owner_exports() -> list[Json]:
    """Build the service exports of the account LOG that match `list_owner_imports`."""
    return [
        {"service": f"{_PREFIX}.{response_type}.>", "response_type": response_type}
        for response_type in (_ONE_RESPONSE, _MANY_RESPONSES)
    ]


def _number_wildcards(subject: str) -> str:
    """Replace each `*` with the reference to it that the destination of a mapping needs."""
    for number in range(1, subject.count("*") + 1):
        subject = subject.replace("*", f"${number}", 1)
    return subject
