"""Polling of the Jobs whose pods belong to a pod group, for the retries that they have left.

Each Job is read by name, so the agent needs no watch and ignores the Jobs of all other pods. No pod
waits for the result. Until its Job has been read, a member is reported with no retries, which keeps
the scheduler from evicting it.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Callable
from typing import Final, NamedTuple, TypeVar

import msgspec

from mcs.errors import ClusterError, Forbidden, NotFound
from mcs.events.groups import Group
from mcs.kubernetes.kinds import Kind, Metadata, Object, OwnerReference, Pod
from mcs.kubernetes.objects.jobs import JOB_SETS, JOBS, BatchJob, JobSet, count_job_retries
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.pods.delegate_sets import find_controller
from mcs.kubernetes.pods.pod_groups import MAX_GROUP_SIZE
from mcs.ports import Clock, Cluster
from mcs.runtime.workqueue import WorkQueue

POLL_S: Final = 30.0
POLLS_PER_SECOND: Final = 20
"""The limit for the periodic polls of all Jobs together."""
RECOUNT_S: Final = 3.0
"""The delay between a change of a Job's pods and the next read, in which the Job counts them."""

_NAME: Final = re.compile(r"[a-z0-9][-a-z0-9.]{0,252}")

T = TypeVar("T", bound=Object)
_logger = logging.getLogger(__name__)


class _JobKey(NamedTuple):
    namespace: str
    reference: OwnerReference


class _JobMember(NamedTuple):
    job: _JobKey
    metadata: Metadata
    group: Group
    is_bound: bool


class MemberJobTracker:
    """A tracker of the Jobs that own unfinished members of pod groups.

    `notify` is called with the UID of a member whenever its result from `complete_group` changes.
    """

    def __init__(self, cluster: Cluster, clock: Clock, notify: Callable[[str], None]) -> None:
        self._cluster = cluster
        self._notify = notify
        self._members: dict[str, _JobMember] = {}
        self._uids: dict[_JobKey, dict[str, None]] = {}
        self._found: dict[_JobKey, tuple[BatchJob | None, JobSet | None]] = {}
        self._queue = WorkQueue(
            self._poll,
            clock,
            name="jobs",
            workers=4,
            describe=lambda key: (f"a Job in {key.namespace}", {}),
        )

    def complete_group(self, pod: Pod, group: Group | None) -> Group | None:
        """Return a pod's group with the facts from its Job, if any, and keep polling that Job."""
        uid, known = pod.metadata.uid, self._members.get(pod.metadata.uid)
        owner = _find_owner(pod.metadata, JOBS) if group is not None else None
        if group is None or owner is None or get_phase(pod).ended:
            self.forget(uid)
            return group
        key = _JobKey(pod.metadata.namespace, owner)
        if known is None or known.job != key:
            self.forget(uid)
            if key in self._uids:
                self._queue.add_after(key, RECOUNT_S)
            else:
                self._queue.add(key)
            self._uids.setdefault(key, {})[uid] = None
        self._members[uid] = _JobMember(key, pod.metadata, group, bool(pod.spec.node_name))
        return self._build_group(uid)

    def forget(self, uid: str) -> None:
        """Stop tracking the Job of a pod."""
        if (member := self._members.pop(uid, None)) is None:
            return
        del self._uids[member.job][uid]
        if self._uids[member.job]:
            self._queue.add_after(member.job, RECOUNT_S)
        else:
            del self._uids[member.job]
            self._found.pop(member.job, None)

    async def run(self) -> None:
        """Poll the Jobs until cancelled."""
        await self._queue.run()

    def _build_group(self, uid: str) -> Group:
        key, metadata, group, is_bound = self._members[uid]
        job, job_set = self._found.get(key, (None, None))
        if job is None:
            return group
        if group.inferred and group.name == f"Job/{job.metadata.name}":
            # The scheduler stops waiting for further members as soon as this many pods exist.
            pods = min(job.spec.parallelism, job.spec.completions or MAX_GROUP_SIZE, MAX_GROUP_SIZE)
            group = msgspec.structs.replace(group, expected=pods)
        if group.size > 1 and not is_bound:
            group = msgspec.structs.replace(group, succeeded=min(job.status.succeeded, group.size))
        return msgspec.structs.replace(group, retries=count_job_retries(metadata, job, job_set))

    async def _poll(self, key: _JobKey) -> float | None:
        if key not in self._uids:
            return None
        job = job_set = None
        try:
            job = await self._get(JOBS, key, key.reference)
            if job is not None and (owner := _find_owner(job.metadata, JOB_SETS)):
                job_set = await self._get(JOB_SETS, key, owner)
        except ClusterError:
            # A failed request discards the earlier result, whose retries may have been used since.
            self._record(key, job, None)
            raise
        self._record(key, job, job_set)
        return max(POLL_S, len(self._uids) / POLLS_PER_SECOND)

    def _record(self, key: _JobKey, job: BatchJob | None, job_set: JobSet | None) -> None:
        if key not in self._uids or self._found.get(key) == (job, job_set):
            return
        before = {uid: self._build_group(uid) for uid in self._uids[key]}
        self._found[key] = job, job_set
        for uid, group in before.items():
            if self._build_group(uid) != group:
                self._notify(uid)

    async def _get(self, kind: Kind[T], key: _JobKey, reference: OwnerReference) -> T | None:
        try:
            found = await self._cluster.get(kind, reference.name, namespace=key.namespace)
        except NotFound:
            return None
        except Forbidden as error:
            if key not in self._found:
                _logger.warning("assuming that a %s has no retries left: %s", kind.name, error)
            return None
        return found if found.metadata.uid == reference.uid else None


def _find_owner(metadata: Metadata, kind: Kind[Object]) -> OwnerReference | None:
    """Return the reference to an object's controller if the controller is of a kind, or None."""
    owner = find_controller(metadata)
    if owner is None or (owner.api_version, owner.kind) != (kind.api, kind.name):
        return None
    # The name becomes part of a URL, and the API server does not validate owner references.
    return owner if _NAME.fullmatch(owner.name) else None
