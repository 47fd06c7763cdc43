"""Polling of the objects that create the members of pod groups.

A Job shows how many retries it has left. A ReplicaSet or ControllerRevision shows which version of
a pod template is the current one. Each object is read by name, so the agent needs no watch and
ignores the owners of all other pods.

No pod waits for the result. Until its owner has been read, a Job's pod is reported with no retries,
so that the scheduler does not evict it. A replica is reported without its revision.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Callable, Collection
from typing import Final, NamedTuple, TypeVar

import msgspec

from mcs.errors import ClusterError, Forbidden, NotFound
from mcs.events.groups import Group
from mcs.kubernetes.kinds import Kind, Metadata, Object, Pod
from mcs.kubernetes.objects.jobs import (
    JOB_SETS,
    JOBS,
    QUEUE_LABEL,
    BatchJob,
    JobSet,
    count_job_retries,
    replaces_terminating_pod,
    replaces_uncounted_pod,
)
from mcs.kubernetes.objects.revisions import CONTROLLER_REVISIONS, REPLICA_SETS
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.pods.delegate_sets import find_controller
from mcs.kubernetes.pods.peer_addresses import STATEFUL_SET
from mcs.kubernetes.pods.pod_groups import MAX_GROUP_SIZE
from mcs.ports import Clock, Cluster
from mcs.runtime.workqueue import WorkQueue

POLL_S: Final = 30.0
POLLS_PER_SECOND: Final = 20
"""The maximum rate of periodic polls, summed over all owners."""
RECOUNT_S: Final = 3.0
"""The delay before reading a Job whose pods have changed, so that its status is up to date."""

OWNER_NAME: Final = re.compile(r"[a-z0-9][-a-z0-9.]{0,252}")

T = TypeVar("T", bound=Object)
_logger = logging.getLogger(__name__)


class _OwnerKey(NamedTuple):
    kind: str
    namespace: str
    name: str
    uid: str | None = None


class _OwnerFacts(NamedTuple):
    job: BatchJob | None = None
    job_set: JobSet | None = None
    revision_number: int = 0


class _Member(NamedTuple):
    owner: _OwnerKey
    metadata: Metadata
    group: Group
    is_bound: bool


class MemberOwnerTracker:
    """A tracker of the objects that have created the unfinished members of pod groups.

    `notify` is called with a member's UID when a poll changes the result of `complete_group`.
    """

    def __init__(self, cluster: Cluster, clock: Clock, notify: Callable[[str], None]) -> None:
        self._cluster = cluster
        self._notify = notify
        self._members: dict[str, _Member] = {}
        self._uids: dict[_OwnerKey, dict[str, None]] = {}
        self._found: dict[_OwnerKey, _OwnerFacts] = {}
        # The members that appeared after their ReplicaSet or ControllerRevision was last read. A
        # rollback renumbers a revision, so the cached number may be wrong for these members.
        self._unnumbered: set[str] = set()
        self._queue = WorkQueue(
            self._poll,
            clock,
            name="jobs",
            workers=4,
            describe=lambda key: (f"a {key.kind} in {key.namespace}", {}),
        )

    def complete_group(self, pod: Pod, group: Group | None) -> Group | None:
        """Add the owner's data, such as a Job's retries, to `group`, and keep polling the owner."""
        uid, known = pod.metadata.uid, self._members.get(pod.metadata.uid)
        key = _find_polled_object(pod.metadata, group) if group is not None else None
        if group is None or key is None or get_phase(pod).ended:
            self.forget(uid)
            return group
        if known is None or known.owner != key:
            self.forget(uid)
            if key.kind != JOBS.name:
                self._unnumbered.add(uid)
            if key.kind == JOBS.name and key in self._uids:
                self._queue.add_after(key, RECOUNT_S)
            else:
                self._queue.add(key)
            self._uids.setdefault(key, {})[uid] = None
        self._members[uid] = _Member(key, pod.metadata, group, bool(pod.spec.node_name))
        return self._build_group(uid)

    def is_replaceable(self, uid: str) -> bool:
        """Return whether a tracked pod's Job would replace the pod while it is terminating."""
        if (member := self._members.get(uid)) is None:
            return False
        job = self._found.get(member.owner, _OwnerFacts()).job
        return job is not None and replaces_terminating_pod(member.metadata, job)

    def forget(self, uid: str) -> None:
        """Stop tracking the owner of a pod."""
        if (member := self._members.pop(uid, None)) is None:
            return
        self._unnumbered.discard(uid)
        del self._uids[member.owner][uid]
        if self._uids[member.owner]:
            self._queue.add_after(member.owner, RECOUNT_S)
        else:
            del self._uids[member.owner]
            self._found.pop(member.owner, None)

    async def run(self) -> None:
        """Poll the owners until cancelled."""
        await self._queue.run()

    def _build_group(self, uid: str) -> Group:
        key, metadata, group, is_bound = self._members[uid]
        if uid in self._unnumbered:
            return msgspec.structs.replace(group, revision="")
        job, job_set, revision_number = self._found.get(key, _OwnerFacts())
        if job is None:
            return msgspec.structs.replace(group, revision_number=revision_number)
        if group.inferred and group.name == f"Job/{job.metadata.name}":
            # The scheduler stops waiting for further members as soon as this many pods exist.
            pods = min(job.spec.parallelism, job.spec.completions or MAX_GROUP_SIZE, MAX_GROUP_SIZE)
            group = msgspec.structs.replace(group, expected=pods)
        if group.size > 1 and not is_bound:
            group = msgspec.structs.replace(group, succeeded=min(job.status.succeeded, group.size))
        return msgspec.structs.replace(
            group,
            retries=count_job_retries(metadata, job, job_set),
            survives_as_guest=replaces_uncounted_pod(job),
            queued=QUEUE_LABEL in ((job_set or job).metadata.labels or {}),
        )

    async def _poll(self, key: _OwnerKey) -> float | None:
        if key not in self._uids:
            return None
        await (self._poll_job(key) if key.kind == JOBS.name else self._poll_revision(key))
        return max(POLL_S, len(self._uids) / POLLS_PER_SECOND)

    async def _poll_job(self, key: _OwnerKey) -> None:
        job, job_set, is_first = None, None, key not in self._found
        try:
            job = await self._get(JOBS, key, warns=is_first)
            if job is not None and (owner := _find_owner(job.metadata, JOB_SETS)):
                job_set = await self._get(JOB_SETS, owner, warns=is_first)
        except ClusterError:
            # Discard the cached result, because the Job may have used up retries since that read.
            self._record(key, _OwnerFacts(job))
            raise
        self._record(key, _OwnerFacts(job, job_set))

    async def _poll_revision(self, key: _OwnerKey) -> None:
        kind = REPLICA_SETS if key.kind == REPLICA_SETS.name else CONTROLLER_REVISIONS
        members = self._unnumbered & self._uids[key].keys()
        found = await self._get(kind, key, warns=key not in self._found)
        self._record(key, _OwnerFacts(revision_number=found.number if found else 0), members)

    def _record(self, key: _OwnerKey, facts: _OwnerFacts, numbered: Collection[str] = ()) -> None:
        if key not in self._uids or (self._found.get(key) == facts and not numbered):
            return
        before = {uid: self._build_group(uid) for uid in self._uids[key]}
        self._found[key] = facts
        self._unnumbered.difference_update(numbered)
        for uid, group in before.items():
            if self._build_group(uid) != group:
                self._notify(uid)

    async def _get(self, kind: Kind[T], key: _OwnerKey, *, warns: bool) -> T | None:
        # The name becomes part of a URL, and the API server does not validate owner references.
        if not OWNER_NAME.fullmatch(key.name):
            return None
        try:
            found = await self._cluster.get(kind, key.name, namespace=key.namespace)
        except NotFound:
            return None
        except Forbidden as error:
            if warns:
                _logger.warning(
                    "cannot read the %s of a pod group, so the group may not recover by itself "
                    "(%s): run `mcs install` or `helm upgrade` again",
                    *(kind.name, error),
                )
            return None
        return found if key.uid in {None, found.metadata.uid} else None


def _find_polled_object(pod: Metadata, group: Group) -> _OwnerKey | None:
    """Return the Job, ReplicaSet or ControllerRevision to poll for a member, or None."""
    if (job := _find_owner(pod, JOBS)) or not group.revision:
        return job
    owner = find_controller(pod)
    if owner is not None and owner.kind == STATEFUL_SET:
        return _OwnerKey(CONTROLLER_REVISIONS.name, pod.namespace, group.revision)
    return _find_owner(pod, REPLICA_SETS)


def _find_owner(metadata: Metadata, kind: Kind[Object]) -> _OwnerKey | None:
    """Return an object's controller if the controller has the given kind, or else None."""
    owner = find_controller(metadata)
    if owner is None or (owner.api_version, owner.kind) != (kind.api, kind.name):
        return None
    return _OwnerKey(kind.name, metadata.namespace, owner.name, owner.uid)
