"""The filter that the options of `mcs log` and `mcs trace` describe."""

from __future__ import annotations

import msgspec

from mcs.errors import BadName, BadSettings
from mcs.log.points_in_time import PointInTimeKind, parse_point_in_time
from mcs.log.positions import StreamPositions
from mcs.names import PodKey
from mcs.query.pods.references import NameArgument, PodOrWorkload
from mcs.query.reader import StateReader
from mcs.text.log_lines import LogLine


class EventFilter(msgspec.Struct, frozen=True, kw_only=True):
    """The conditions that an event must meet. Empty fields match every event.

    Attributes:
        since: The position that `--since` names. It is None if the option names a time.
        routine: Whether heartbeats and other routine events match.
    """

    cluster: str = ""
    namespace: str = ""
    pod: PodKey | None = None
    since_ns: int = 0
    since: StreamPositions | None = None
    routine: bool = True

    def matches(self, line: LogLine) -> bool:
        """Return whether an event meets all conditions."""
        if self.since is None and line.time_ns < self.since_ns:
            return False
        if line.quiet and not self.routine:
            return False
        if self.cluster and self.cluster not in line.clusters:
            return False
        return self.matches_pod(line)

    def matches_pod(self, line: LogLine) -> bool:
        """Return whether an event concerns the selected pod and namespace, if any are selected."""
        proxy = line.proxy
        if proxy is None:
            return self.pod is None and not self.namespace
        is_selected_pod = self.pod in {None, PodKey(proxy.namespace, proxy.name)}
        return is_selected_pod and self.namespace in {"", proxy.namespace}


def parse_namespaced_pod_name(text: str) -> PodKey:
    """Parse `NAMESPACE/NAME`.

    Raises:
        BadName: The text has another form.
    """
    namespace, slash, name = text.partition("/")
    if not slash or not namespace or not name or "/" in name:
        raise BadName(f"{text!r} is not a pod name: use NAMESPACE/NAME, such as default/step-3")
    return PodKey(namespace, name)


def to_name_argument(pod: str | NameArgument) -> NameArgument:
    """Convert `NAMESPACE/NAME` to the argument that refers to exactly this pod.

    Raises:
        BadName: The text has another form.
    """
    if not isinstance(pod, str):
        return pod
    key = parse_namespaced_pod_name(pod)
    return NameArgument.from_reference(PodOrWorkload(namespace=key.namespace, name=key.name))


async def build_event_filter(
    reader: StateReader,
    stream_ends: StreamPositions,
    *,
    cluster: str = "",
    namespace: str = "",
    pod: NameArgument | None,
    since: str,
    routine: bool = True,
    follow: bool,
) -> EventFilter:
    """Build an event filter from the options of `mcs log` or `mcs trace`.

    In an exported log, a duration in `since` counts back from the last message.

    Raises:
        BadSettings: `since` is not a point in time, or `follow` is set for an exported log.
        NoSuchMoment: `since` is a position that the log does not contain.
    """
    if reader.export and follow:
        raise BadSettings(
            f"{reader.export.folder} is an exported log, which gets no new events: "
            "leave out --follow or --watch"
        )
    wanted = EventFilter(
        cluster=cluster,
        namespace=namespace,
        pod=pod.likeliest.key if pod else None,
        routine=routine,
    )
    if not since:
        return wanted
    now_s = await reader.now_s(stream_ends)
    query = parse_point_in_time(since, now_s)
    if query is None or query.by is PointInTimeKind.TIME:
        return msgspec.structs.replace(wanted, since_ns=query.number if query else int(now_s * 1e9))
    moment = await reader.locate_point_in_time(since)
    return msgspec.structs.replace(wanted, since_ns=moment.time_ns, since=moment.ends)
