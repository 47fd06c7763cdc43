"""The nats-server accounts, which define the subjects that each NATS user may read and write.

The streams are in the account LOG, to which only schedulers and administrators log in. Every other
member has its own account, which reaches the log only through imports. Operators and auditors are
called *readers* here. LOG forwards each stored decision to the account of every reader.

Requests between clusters pass through the account REQUESTS. A cluster can send requests only under
its own name, and receives only the requests that are addressed to it (decision 0029).

A member logs in with a TLS client certificate whose DNS name is the member's user name.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable
from enum import StrEnum
from typing import Final

import msgspec

from mcs.deployment.nats_consumer_owners import (
    REMOVE_OWNER_PREFIX,
    build_owner_exports,
    build_owner_mappings,
    list_owner_imports,
)
from mcs.events import subjects
from mcs.kubernetes.json_data import Json
from mcs.names import parse_cluster_name

LOG_ACCOUNT: Final = "LOG"
REQUESTS_ACCOUNT: Final = "REQUESTS"
SYSTEM_ACCOUNT: Final = "SYSTEM"
RELOAD_SUBJECT: Final = "$SYS.REQ.SERVER.*.RELOAD"
STATISTICS_SUBJECT: Final = "$SYS.REQ.SERVER.PING.STATSZ"
"""The subject on which operators request the storage use and load of each server."""

_API: Final = "$JS.API"
# Every account must import this subject. Without that import, nats-server adds its own JetStream
# API to the account, and every request gets two responses.
_ACCOUNT_INFO: Final = f"{_API}.INFO"
_STREAMS: Final = ("OBSERVATIONS", "DECISIONS")
_SNAPSHOTS: Final = "OBJ_mcs-snapshots"
_EVERY_STREAM: Final = (*_STREAMS, _SNAPSHOTS)
MAX_PAYLOAD: Final = 1024 * 1024
MAX_CONNECTIONS: Final = 16
"""The connection limit of a cluster's account. Each agent process has one connection."""
MAX_READER_CONNECTIONS: Final = 256
"""The connection limit of an operator's or an auditor's account. A command uses one."""
MAX_SUBSCRIPTIONS: Final = 1024
"""The subscription limit of an account. An agent has about twenty subscriptions."""
_LIMITS: Final[Json] = {
    "max_connections": MAX_CONNECTIONS,
    "max_subscriptions": MAX_SUBSCRIPTIONS,
    "max_payload": MAX_PAYLOAD,
    "max_leafnodes": 0,
}
"""Limits for the member accounts other than LOG, so that no member can exhaust the server."""

INBOX_PREFIX: Final = "_INBOX.mcs"
"""The prefix of the subjects on which mcs receives responses. It keeps them out of `_INBOXES`."""
_INBOXES: Final = "_INBOX.*"
"""The subjects to which other NATS clients have their push consumers deliver by default.

Every reader can subscribe to all of these subjects in the account LOG.
"""
_PRIVATE_DELIVERY: Final = "mcs.deliver"
"""The prefix of the subjects to which a push consumer delivers for a single reader."""

CONSUMER_PREFIX: Final = "mcs-"
"""The prefix of the consumer names that clusters may use.

All members share one namespace of consumer names, and any member that knows a name can read from
that consumer. mcs therefore chooses random names with this prefix. Consumers with other names, such
as `debug`, belong to people who may read the whole log.
"""
_SPLIT_API: Final = "mcs.consumer"
_CONSUMER_OPERATIONS: Final = {"CREATE": ".>", "DELETE": "", "MSG.NEXT": ""}
_SPLIT_CONSUMER_NAME: Final[Json] = {
    **{
        f"{_API}.CONSUMER.{verb}.*.*{end}": (
            f"{_SPLIT_API}.{verb}.{{{{splitFromLeft(2,{len(CONSUMER_PREFIX)})}}}}.$1.$2{end}"
        )
        for verb, end in _CONSUMER_OPERATIONS.items()
    },
    # Only the subject mappings above are allowed to produce subjects under `_SPLIT_API`. A client
    # that published directly to such a subject could fake the prefix of a consumer name. Redirect
    # these requests to a subject that has no subscribers.
    f"{_SPLIT_API}.>": "mcs.refused.>",
}
"""Subject mappings that add the consumer name, split after its prefix, to a cluster's requests.

A NATS wildcard matches only a whole token. The split makes the prefix a token of its own, which an
import can then require (decision 0029).
"""
_RESTORE_CONSUMER_NAME: Final[Json] = {
    f"{_SPLIT_API}.{verb}.{CONSUMER_PREFIX}.*.*.*{end}": f"{_API}.CONSUMER.{verb}.$2.$3{end}"
    for verb, end in _CONSUMER_OPERATIONS.items()
}
"""Subject mappings with which the account LOG restores the original JetStream API subject."""


class NatsRole(StrEnum):
    """The role of a federation member, which determines its NATS permissions."""

    CLUSTER = "cluster"
    SCHEDULER = "scheduler"
    OPERATOR = "operator"
    AUDITOR = "auditor"
    ADMIN = "admin"


class NatsMember(msgspec.Struct, frozen=True, order=True):
    """A cluster, process or person that logs in to NATS.

    Attributes:
        role: The role that determines the member's permissions.
        name: For a cluster, the cluster name that its agent uses. For other roles, a name that
            distinguishes people or processes with the same permissions.
        id: The ID of the member's credentials. It keeps the credentials of a removed member from
            being valid for a later member with the same name.
    """

    role: NatsRole
    name: str
    id: str = ""

    @property
    def user(self) -> str:
        """The NATS user name: the DNS name (subjectAltName) in the member's certificate."""
        return ".".join(filter(None, (self.id, self.name, self.role, "mcs")))

    @property
    def account(self) -> str:
        """The nats-server account that the member logs in to."""
        match self.role:
            case NatsRole.CLUSTER:
                return self.name
            case NatsRole.SCHEDULER | NatsRole.ADMIN:
                return LOG_ACCOUNT
            case NatsRole.OPERATOR | NatsRole.AUDITOR:
                return f"{self.role.upper()}_{self.name}"

    @property
    def shared_account(self) -> str:
        """The account that all readers of this role share on a server with an old configuration."""
        return f"{self.role.upper()}S"


def parse_nats_member(user: str) -> NatsMember | None:
    """Return the member for a nats-server user name, or None if the name is not from mcs."""
    *id, name, role, domain = ["", "", "", *user.split(".")]
    if domain != "mcs" or not name or role not in set(NatsRole):
        return None
    return NatsMember(NatsRole(role), name, id[-1])


def has_permissions_of(member: NatsMember, needed: NatsMember) -> bool:
    """Return whether the NATS user `member` has all permissions of the NATS user `needed`.

    The names of the members matter only if `needed` is a cluster.
    """
    match needed.role:
        case NatsRole.AUDITOR:
            return member.role is not NatsRole.CLUSTER
        case NatsRole.CLUSTER:
            return (member.role, member.name) == (needed.role, needed.name)
        case role:
            return member.role is role


def build_nats_server_settings(members: Iterable[NatsMember], certificates: str) -> Json:
    """Build the nats-server configuration, except for its port and its storage.

    Args:
        members: All members of the federation.
        certificates: The directory with the server's `tls.crt` and `tls.key`, and with the `ca.crt`
            that signed the members' certificates.
    """
    all_accounts = build_nats_accounts(members)
    digest = hashlib.sha256(json.dumps(all_accounts, sort_keys=True).encode()).hexdigest()
    return {
        # A running nats-server reports this tag, which shows whether the server has loaded the
        # current accounts.
        "server_tags": [f"mcs-{digest[:16]}"],
        "max_payload": MAX_PAYLOAD,
        "tls": {
            "ca_file": f"{certificates}/ca.crt",
            "cert_file": f"{certificates}/tls.crt",
            "key_file": f"{certificates}/tls.key",
            "verify_and_map": True,
        },
        "system_account": SYSTEM_ACCOUNT,
        "accounts": all_accounts,
    }


def build_nats_accounts(members: Iterable[NatsMember]) -> Json:
    """Build the `accounts` section of the nats-server configuration.

    nats-server accepts JSON as configuration. The Helm chart takes the section under
    `config.merge`.

    Raises:
        BadName: The name of a member is not an RFC 1123 label.
    """
    sorted_members = sorted(set(members))
    clusters = [
        parse_cluster_name(each.name) for each in sorted_members if each.role is NatsRole.CLUSTER
    ]
    readers = [
        each for each in sorted_members if each.role in {NatsRole.OPERATOR, NatsRole.AUDITOR}
    ]
    by_name: dict[str, Json] = {
        LOG_ACCOUNT: {
            "jetstream": "enabled",
            "users": [],
            "exports": _build_log_exports(),
            "mappings": _RESTORE_CONSUMER_NAME | REMOVE_OWNER_PREFIX,
            "imports": [
                _build_import(
                    REQUESTS_ACCOUNT, subjects.build_request_subject("*", subjects.SCHEDULER, "*")
                ),
                _build_import(SYSTEM_ACCOUNT, RELOAD_SUBJECT),
                *map(_build_decision_forwarding, readers),
            ],
        },
        SYSTEM_ACCOUNT: {"exports": _build_system_exports()},
        REQUESTS_ACCOUNT: _build_requests_account(clusters),
    }
    for reader in readers:
        by_name[reader.account] = _build_reader_account(reader)
    for name in clusters:
        by_name[name] = _build_cluster_account(name)
    for member in sorted_members:
        # Every member name must be a DNS label, because it becomes part of a certificate.
        parse_cluster_name(member.name)
        user: Json = {"user": member.user}
        if member.account == LOG_ACCOUNT:
            user["permissions"] = _build_log_user_permissions(member.role)
        users = by_name[member.account]["users"]
        assert isinstance(users, list)
        users.append(user)
    return dict(by_name)


def _build_requests_account(clusters: Iterable[str]) -> Json:
    requests = subjects.build_request_subject("*", "*", "*")
    return {
        "exports": [{"service": requests}],
        "mappings": {
            requests: subjects.to_incoming_request_subject(
                subjects.build_request_subject("$1", "$2", "$3")
            )
        },
        "imports": [
            _build_import(LOG_ACCOUNT, _build_incoming_subject(subjects.SCHEDULER)),
            *(_build_import(name, _build_incoming_subject(name)) for name in clusters),
        ],
    }


def _build_reader_account(reader: NatsMember) -> Json:
    """Build the NATS account of one operator or auditor, without its users."""
    owner = f"{reader.role}-{reader.name}"
    services = [*list_publish_subjects(reader.role), *list_owner_imports(owner, _STREAMS)]
    imports = [
        *(_build_import(LOG_ACCOUNT, subject) for subject in services),
        {"stream": {"account": LOG_ACCOUNT, "subject": _INBOXES}},
        {"stream": {"account": LOG_ACCOUNT, "subject": f"{_PRIVATE_DELIVERY}.{owner}.>"}},
    ]
    if reader.role is NatsRole.OPERATOR:
        imports.append(_build_import(SYSTEM_ACCOUNT, STATISTICS_SUBJECT))
    return {
        "users": [],
        "exports": [{"service": subjects.DECISIONS, "accounts": [LOG_ACCOUNT]}],
        "imports": imports,
        "mappings": build_owner_mappings(),
        "limits": _LIMITS | {"max_connections": MAX_READER_CONNECTIONS},
    }


def _build_decision_forwarding(reader: NatsMember) -> Json:
    """Build the import with which LOG publishes stored decisions in a reader's account.

    With a stream export instead, a reader's subscription without wildcards would be visible in LOG.
    The push consumer of any member could then deliver other messages to the subscribers.
    """
    return _build_import(reader.account, subjects.DECISIONS) | {"to": subjects.STORED_DECISIONS}


def _build_cluster_account(name: str) -> Json:
    """Build the NATS account of one cluster, without its users."""
    return {
        "users": [],
        "exports": [{"service": _build_incoming_subject(name), "accounts": [REQUESTS_ACCOUNT]}],
        "imports": [
            *(
                _build_import(LOG_ACCOUNT, _restrict_to_mcs_consumers(each))
                for each in list_publish_subjects(NatsRole.CLUSTER, name)
            ),
            _build_import(REQUESTS_ACCOUNT, subjects.build_request_subject("*", name, "*")),
        ],
        "mappings": _SPLIT_CONSUMER_NAME,
        "limits": _LIMITS,
    }


def list_publish_subjects(role: NatsRole, cluster: str = "") -> list[str]:
    """Return the NATS subjects to which a role may publish in order to write or read the log.

    Publishing under `$JS.API` is how a member reads. The end of such a subject names the subjects
    that the member may read, or the whole stream. For operators and auditors, the result omits the
    subjects that name a consumer, which `list_owner_imports` returns.
    """
    match role:
        case NatsRole.CLUSTER:
            observed = ("cluster", "capacity", "proxy", "delegate.*")
            return [
                *(subjects.observation(cluster, channel) for channel in observed),
                *_list_read_subjects("OBSERVATIONS", [subjects.observation("*", "cluster")]),
                *_list_read_subjects(
                    "OBSERVATIONS", [subjects.observation("*", f"delegate.{cluster}")]
                ),
                *_list_read_subjects("OBSERVATIONS", [subjects.observation(cluster, ">")]),
                *_list_read_subjects("DECISIONS", [subjects.GLOBAL_DECISIONS]),
                *_list_read_subjects("DECISIONS", [subjects.decision(cluster, "*")]),
                *_list_read_subjects("DECISIONS", [subjects.decision("*", cluster)]),
                *_list_consumer_subjects(),
                *(f"{_API}.STREAM.INFO.{stream}" for stream in _STREAMS),
                _ACCOUNT_INFO,
            ]
        case NatsRole.OPERATOR:
            return [subjects.build_operator_subject("*"), *list_publish_subjects(NatsRole.AUDITOR)]
        case NatsRole.AUDITOR:
            return [
                _ACCOUNT_INFO,
                f"{_API}.STREAM.NAMES",
                f"{_API}.STREAM.LIST",
                *(f"{_API}.STREAM.INFO.{stream}" for stream in _EVERY_STREAM),
                *(f"{_API}.STREAM.MSG.GET.{stream}" for stream in _EVERY_STREAM),
                *(f"{_API}.DIRECT.GET.{stream}" for stream in _STREAMS),
                *(f"{_API}.DIRECT.GET.{stream}.>" for stream in _STREAMS),
            ]
        # An administrator creates, backs up and restores the streams, and reloads the server.
        case NatsRole.ADMIN:
            return [f"{_API}.>", "$JS.ACK.>", "$JS.FC.>", "$JS.SNAPSHOT.>", RELOAD_SUBJECT]
        case NatsRole.SCHEDULER:
            return [
                subjects.DECISIONS,
                subjects.TICKS,
                subjects.build_request_subject("*", subjects.SCHEDULER, "*"),
                subjects.build_request_subject(subjects.SCHEDULER, "_standby", "*"),
                "$O.mcs-snapshots.>",
                *(f"{_API}.STREAM.PURGE.{stream}" for stream in _EVERY_STREAM),
                *(f"{_API}.CONSUMER.LIST.{stream}" for stream in _STREAMS),
                *(f"{_API}.CONSUMER.CREATE.{stream}.>" for stream in _STREAMS),
                *_list_consumer_subjects(),
                *list_publish_subjects(NatsRole.AUDITOR),
            ]


def _list_read_subjects(stream: str, filters: Iterable[str]) -> list[str]:
    """Return the JetStream API subjects for reading the messages that match `filters`.

    They allow reads through a consumer and by direct get.
    """
    return [
        subject
        for subject_filter in filters
        for subject in (
            f"{_API}.CONSUMER.CREATE.{stream}.*.{subject_filter}",
            f"{_API}.DIRECT.GET.{stream}.{subject_filter}",
        )
    ]


def _list_consumer_subjects() -> list[str]:
    """Return the JetStream API subjects with which mcs pulls from and deletes its own consumers.

    Only the process that created such a consumer knows its random name.
    """
    return [
        *(f"{_API}.CONSUMER.MSG.NEXT.{stream}.*" for stream in _STREAMS),
        *(f"{_API}.CONSUMER.DELETE.{stream}.*" for stream in _STREAMS),
    ]


def _build_log_user_permissions(role: NatsRole) -> Json:
    """Build the permissions of a NATS user that logs in directly to the account with the log.

    These users subscribe only to random inboxes and to wildcard subjects. Another member can choose
    the subject on which the log delivers messages in this account, but the server delivers them
    only if a client subscribes to exactly that subject.
    """
    requests = subjects.build_request_subject(subjects.SCHEDULER, "*", "*")
    request_subjects = (
        [requests, subjects.to_incoming_request_subject(requests)]
        if role is NatsRole.SCHEDULER
        else []
    )
    return {
        "publish": {"allow": [*list_publish_subjects(role), "_INBOX.>"]},
        "subscribe": {"allow": ["_INBOX.>", *request_subjects]},
        "allow_responses": bool(request_subjects),
    }


def _build_log_exports() -> list[Json]:
    """Build the exports of the NATS account `LOG`, which contains the event log.

    The exports do not depend on the members, because each account imports only the subjects that it
    may use.
    """
    scheduler_requests: Json = {
        "service": _build_incoming_subject(subjects.SCHEDULER),
        "accounts": [REQUESTS_ACCOUNT],
    }
    single_response = [
        subjects.OBSERVATIONS,
        _ACCOUNT_INFO,
        f"{_API}.STREAM.>",
        f"{_API}.DIRECT.GET.*.>",
        f"{_SPLIT_API}.CREATE.>",
        f"{_SPLIT_API}.DELETE.>",
    ]
    # A pull request has many responses, and so does a direct get of a batch of messages.
    many_responses = [f"{_SPLIT_API}.MSG.NEXT.>", f"{_API}.DIRECT.GET.*"]
    services: list[Json] = [{"service": subject} for subject in single_response]
    services += [{"service": subject, "response_type": "stream"} for subject in many_responses]
    return [
        *services,
        *build_owner_exports(),
        {"stream": _INBOXES},
        {"stream": f"{_PRIVATE_DELIVERY}.>"},
        scheduler_requests,
    ]


def _build_system_exports() -> list[Json]:
    return [
        {"service": RELOAD_SUBJECT, "accounts": [LOG_ACCOUNT]},
        # Every server of a NATS cluster responds to a request for statistics, so the export must
        # allow many responses.
        {"service": STATISTICS_SUBJECT, "response_type": "stream"},
    ]


def _build_incoming_subject(cluster: str) -> str:
    return subjects.to_incoming_request_subject(subjects.build_request_subject(cluster, "*", "*"))


def _restrict_to_mcs_consumers(subject: str) -> str:
    """Restrict a JetStream API subject to consumers whose names start with `CONSUMER_PREFIX`."""
    for verb in _CONSUMER_OPERATIONS:
        subject = subject.replace(
            f"{_API}.CONSUMER.{verb}.", f"{_SPLIT_API}.{verb}.{CONSUMER_PREFIX}.*."
        )
    return subject


def _build_import(account: str, subject: str) -> Json:
    return {"service": {"account": account, "subject": subject}}
