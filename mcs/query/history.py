"""`History`, the one entry point for reading the event log.

The commands, the web UI and programs of users all read the log through it. `mcs.history` opens it,
and docs/reference/python-api.md describes it for users.
"""

from __future__ import annotations

import sys
from collections.abc import AsyncGenerator, Sequence

from mcs.decisions.queue.selection import create_queue
from mcs.errors import BadFrame, BadSettings
from mcs.events import SCHEMA, codec, subjects
from mcs.events.checkpoints import Checkpoint
from mcs.log.points_in_time import ResolvedPointInTime
from mcs.log.positions import StreamPositions
from mcs.log.reader import read_chronologically
from mcs.names import PodKey
from mcs.planning.ask.results import AskResult
from mcs.planning.forecast import forecast_if_federation_is_small
from mcs.ports import Archive, ChildProcessRunner, Storage, StoredMessage, Stream, StreamInfo
from mcs.projections.state import Listener, State
from mcs.query.ask import simulate_submission
from mcs.query.audit.export import ExportProgress, copy_log_to_archive
from mcs.query.audit.verification import VerificationResult, verify_log
from mcs.query.cache.log_cache import LogCache
from mcs.query.cached_history import CachedHistory
from mcs.query.events import EventQuery, LogEntry, read_events
from mcs.query.explain_by_name import explain_by_name, read_histories_by_name
from mcs.query.forecasts import ForecastAccuracy, review_forecasts
from mcs.query.listings.clusters import ClusterRow, list_clusters
from mcs.query.listings.nodes import NodeFilter, NodeRow, list_nodes
from mcs.query.listings.pods import PodFilter, PodRow, list_pods
from mcs.query.playback import LogPlayer, prepare_log_player
from mcs.query.pods.event_filter import to_name_argument
from mcs.query.pods.name_search import start_pod_search
from mcs.query.pods.pod_history import PodHistory
from mcs.query.pods.pod_trace import read_pod_trace_spans
from mcs.query.pods.references import NameArgument
from mcs.query.progress import QueryProgress
from mcs.query.reader import PointInTime, StateReader
from mcs.query.status.changes_since import FederationChanges, read_federation_changes
from mcs.query.status.log_size import LogSize, read_log_size
from mcs.query.status.model import MAX_WAITING, FederationStatus, build_status
from mcs.query.usage import UsageReport, read_usage
from mcs.query.versions import FederationVersions, read_versions
from mcs.query.what_if import RecordedLogPeriod, record_log_period
from mcs.query.why.explainer import PodExplanation
from mcs.text.trace_spans import PodSpan


class History:
    """The past and the present of a federation, as its event log records them.

    The methods return structs. They print nothing, and never write to the log.

    A point in time (`at`, `since`, `until`) is written as in `mcs replay --at`: a duration ago
    (`10m`), a date or time, or a position (`dec:45`, `cycle:45`, `obs:678`). An empty `at` or
    `until` means the present, which for an exported log is its end. An empty `since` means the
    beginning of the log. A pod is written as `NAMESPACE/NAME`.

    Any method can raise these errors:

    - `BadSettings` or `BadName` if an argument is invalid.
    - `NoSuchMoment` if the log does not contain a point in time.
    - `LogLost` if the log is incomplete or damaged.
    - `Unavailable` if NATS does not respond.
    """

    def __init__(
        self, reader: StateReader, fork: ChildProcessRunner, storage: Storage | None = None
    ) -> None:
        self._reader = reader
        self._fork = fork
        self._storage = storage

    @property
    def reader(self) -> StateReader:
        """The log and its snapshots, for the queries of mcs itself. It is not a stable API."""
        return self._reader

    # The following methods return the scheduler's state at a point in time.

    async def locate(self, at: PointInTime = "") -> ResolvedPointInTime:
        """Resolve a point in time to a fixed position, so that several queries can share it."""
        return await self._reader.locate_point_in_time(at)

    async def at(self, at: PointInTime = "") -> State:
        """Return the scheduler's state at a point in time, as a copy the caller may modify."""
        return await self._reader.state_at((await self.locate(at)).ends)

    async def catch_up(self, state: State) -> None:
        """Fold newly appended messages into a state that `History.at` returned earlier."""
        await self._reader.fold(state, await StreamPositions.from_log(self._reader.log))

    async def fold(
        self, *listeners: Listener, since: PointInTime = "", until: PointInTime = ""
    ) -> State:
        """Call listeners for each frame of a period, and return the state at its end."""
        begin, end = await self._reader.locate_period(since, until)
        state = await self._reader.state_at(begin.ends)
        for listener in listeners:
            state.add_listener(listener)
        await self._reader.fold(state, end.ends)
        return state

    # The following methods report on the whole federation.

    async def status(self, at: PointInTime = "") -> FederationStatus:
        """Return the clusters, and the running, waiting and stuck pods (`mcs status`)."""
        moment = await self.locate(at)
        state = await self.at(moment)
        first = create_queue(state).list_uids(MAX_WAITING)
        return build_status(
            state,
            now_s=moment.time_ns / 1e9,
            decided_ns=moment.decided_ns,
            forecasts=forecast_if_federation_is_small(state, first),
        )

    async def pods(self, wanted: PodFilter | None = None, at: PointInTime = "") -> list[PodRow]:
        """Return the elected pods that match a filter, or all of them (`mcs get pods`)."""
        return list_pods(await self.at(at), wanted or PodFilter())

    async def nodes(self, wanted: NodeFilter | None = None, at: PointInTime = "") -> list[NodeRow]:
        """Return the nodes that match a filter, or all of them (`mcs get nodes`)."""
        return list_nodes(await self.at(at), wanted or NodeFilter())

    async def clusters(self, at: PointInTime = "") -> list[ClusterRow]:
        """Return the clusters with their capacity (`mcs get clusters`)."""
        return list_clusters(await self.at(at))

    async def changes(self, since: PointInTime = "", until: PointInTime = "") -> FederationChanges:
        """Return what has changed in a period (`mcs status --since`)."""
        return await read_federation_changes(
            self._reader, *await self._reader.locate_period(since, until)
        )

    async def usage(
        self,
        since: PointInTime = "",
        until: PointInTime = "",
        *,
        by: Sequence[str] = ("source", "target"),
    ) -> UsageReport:
        """Return the pod, core, memory and accelerator hours used in a period (`mcs usage`).

        The rows are grouped `by` any of `source`, `namespace`, `user` and `target`.
        """
        return await read_usage(self._reader, *await self._reader.locate_period(since, until), by)

    def events(
        self,
        *,
        cluster: str = "",
        namespace: str = "",
        pod: str | NameArgument = "",
        since: str = "",
        after: str = "",
        until: str = "",
        tail: int | None = None,
        routine: bool = True,
        follow: bool = False,
        whole_log: bool = False,
    ) -> AsyncGenerator[LogEntry, None]:
        """Iterate over the events of both streams, oldest first (`mcs log --all`).

        Args:
            cluster: Only the events of this cluster.
            namespace: Only the events of the elected pods in this namespace.
            pod: Only the events of this pod.
            since: The earliest point in time.
            after: The `position` of an event from an earlier call, after which to resume.
            until: The latest point in time.
            tail: Only this many of the newest events.
            routine: Whether to include heartbeats and other routine events.
            follow: Whether to wait for new events after the last stored event.
            whole_log: Whether to search the whole log for the events of `pod`.
        """
        query = EventQuery(
            cluster=cluster,
            namespace=namespace,
            pod=pod,
            since=since,
            after=after,
            until=until,
            tail=tail,
            routine=routine,
            follow=follow,
            whole_log=whole_log,
        )
        return read_events(self._reader, query)

    async def replay(
        self, since: PointInTime = "", until: PointInTime = "", *, speed: float = 10.0
    ) -> LogPlayer:
        """Return a player that folds a period at a multiple of its real speed (`mcs replay`)."""
        start = await self.locate(since) if since else None
        end = await self.locate(until)
        if start is not None and start.time_ns > end.time_ns:
            raise BadSettings("--since is later than --at: swap the two values")
        return await prepare_log_player(self._reader, start, end, speed)

    # The following methods report on individual pods.

    async def explain(
        self,
        pod: str | NameArgument,
        *,
        cluster: str = "",
        at: str = "",
        compare: PointInTime = "",
        whole_log: bool = False,
    ) -> list[PodExplanation]:
        """Explain why a pod waits, or why it runs where it runs (`mcs why`).

        Args:
            pod: The pod. The result has one item for each pod that had this name.
            cluster: The pod's source cluster, if several clusters have such a pod.
            at: The point in time to explain.
            compare: An earlier point in time to compare with.
            whole_log: Whether to include the parts of the answer that need old events.

        Raises:
            NotInLog: There is no such pod.
        """
        pods = await explain_by_name(
            self._reader,
            to_name_argument(pod).without_workloads(),
            cluster=cluster,
            at=at,
            compare=compare,
            whole_log=whole_log,
        )
        assert isinstance(pods, list), "the name of a pod cannot refer to a workload"
        return pods

    async def find_pod(self, pod: NameArgument, *, cluster: str = "", at: str = "") -> PodKey:
        """Return the existing or deleted pod that a name on the command line refers to.

        Raises:
            NotInLog: There is no such pod.
        """
        search = await start_pod_search(self._reader, pod, cluster=cluster, at=at, whole_log=False)
        return (await search.find_pods(pod, at))[0].key

    async def pod_history(
        self, pod: str, *, cluster: str = "", at: str = "", whole_log: bool = False
    ) -> list[PodHistory]:
        """Return the events and life cycle stages of each pod named `pod` (`mcs history`).

        Raises:
            NotInLog: There is no such pod.
        """
        return await read_histories_by_name(
            self._reader, to_name_argument(pod), cluster=cluster, at=at, whole_log=whole_log
        )

    def spans(
        self,
        *,
        pod: str | NameArgument = "",
        namespace: str = "",
        since: str = "",
        follow: bool = False,
        whole_log: bool = False,
    ) -> AsyncGenerator[list[PodSpan], None]:
        """Iterate over batches of trace spans, one for each stage of a pod (`mcs trace`)."""
        return read_pod_trace_spans(
            self._reader,
            pod=pod,
            namespace=namespace,
            since=since,
            follow=follow,
            whole_log=whole_log,
        )

    # The following methods run simulations.

    async def ask(
        self,
        documents: Sequence[object],
        *,
        namespace: str = "default",
        cluster: str = "",
        assume_elected: bool = False,
        podless_kinds: Sequence[str] = (),
    ) -> AskResult:
        """Find out whether the pods of parsed manifests would start now (`mcs ask`).

        Raises:
            BadSettings: `cluster` is empty, and the answer depends on the source cluster.
        """
        return simulate_submission(
            await self.at(),
            documents,
            namespace=namespace,
            cluster=cluster,
            assume_elected=assume_elected,
            podless_kinds=podless_kinds,
            on_progress=self._reader.on_progress,
        )

    async def record(self, since: PointInTime = "", until: PointInTime = "") -> RecordedLogPeriod:
        """Read the pods and nodes of a period as input for simulations (`mcs what-if`).

        Call `what_if` on the result to run the simulations.
        """
        return await record_log_period(
            self._reader, *await self._reader.locate_period(since, until)
        )

    async def review_forecasts(self) -> ForecastAccuracy:
        """Compare forecasts of pod start times with the log (`mcs status --forecasts`)."""
        return await review_forecasts(self._reader)

    # The following methods verify, export and inspect the stored log.

    async def verify(self, expect: str = "") -> VerificationResult:
        """Check that the log is complete and unchanged, and recompute its decisions (`mcs verify`).

        `expect` is a checkpoint that the log must contain.
        """
        return await verify_log(self._reader, Checkpoint.parse(expect) if expect else None)

    async def export(self, archive: Archive) -> tuple[ExportProgress, ...]:
        """Copy the messages that an archive lacks, and count them by stream (`mcs export`)."""
        reader = self._reader

        def report(copied: ExportProgress) -> None:
            reader.on_progress(QueryProgress(copied.stream, copied.messages, copied.total))

        return await copy_log_to_archive(reader.log, archive, report, reader.snapshots)

    async def streams(self) -> dict[Stream, StreamInfo]:
        """Return the identity and the first and last sequence of each stream."""
        # Read the last sequence of DECISIONS before that of OBSERVATIONS. This order guarantees
        # that the range of observations includes every observation that the decisions are based on.
        order = Stream.DECISIONS, Stream.OBSERVATIONS
        return {stream: await self._reader.log.info(stream) for stream in order}

    def messages(self, streams: dict[Stream, StreamInfo]) -> AsyncGenerator[StoredMessage, None]:
        """Iterate over the undecoded messages of the log, oldest first.

        The iteration ends at the last sequences in `streams`, a result of `History.streams`.
        """
        ends = StreamPositions(streams[Stream.DECISIONS].last, streams[Stream.OBSERVATIONS].last)
        return read_chronologically(self._reader.log, ends)

    async def size(self) -> LogSize | None:
        """Return the disk space that the log takes in NATS, or None for an exported log."""
        return None if self._storage is None else await read_log_size(self._reader, self._storage)

    async def versions(self) -> FederationVersions:
        """Return the versions of the scheduler and the agents (`mcs version`)."""
        return await read_versions(self._reader.log, await self.at(), self._reader.snapshots)

    async def read_agent_schema_version(self, cluster: str) -> int:
        """Return the event schema version that a cluster's agent writes.

        If the log does not show the agent's version, return the version that this mcs writes.
        """
        subject = subjects.observation(cluster, subjects.CLUSTER)
        last = await self._reader.log.last(Stream.OBSERVATIONS, subject)
        try:
            return codec.decode_observation(last.subject, last.data)[0].schema if last else SCHEMA
        except BadFrame:
            return SCHEMA

    def cached(self, previous: CachedHistory | None = None) -> CachedHistory:
        """Return a view of the log with an in-memory cache, for fast repeated queries.

        After a reconnect, pass the `previous` result to continue with what it has already read.
        """
        reader = self._reader
        if previous is None:
            return CachedHistory(reader, LogCache(reader.log, reader.snapshots, self._fork))
        previous.cache.switch_log_connection(reader.log, reader.snapshots)
        return CachedHistory(reader, previous.cache)

    async def read_into_cache(self) -> CachedHistory:
        """Return a cached view that has read the whole log, for queries about many deleted pods."""
        # By default, the cache's index of messages drops its oldest entries when it is full, which
        # could lose the events of the requested pod. `indexed=sys.maxsize` removes the size limit.
        reader = self._reader
        cache = LogCache(reader.log, reader.snapshots, self._fork, indexed=sys.maxsize)
        cached = CachedHistory(reader, cache)
        await cached.fill_cache()
        return cached
