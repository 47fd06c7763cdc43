"""The work of ``mcs why`` and ``mcs history``: read one pod's events and explain them."""

from __future__ import annotations

import asyncio
import difflib
import os
import sys
from collections.abc import Callable, Iterable
from contextlib import aclosing
from heapq import merge
from typing import NoReturn

import msgspec

from mcs.adapters.process.fork import ProcessFork
from mcs.app.log_source import Log, LogSource, open_log
from mcs.commands.options import Unknown
from mcs.commands.output import Output, echo_json
from mcs.commands.progress import ProgressDisplay
from mcs.commands.read_log import PROGRESS_DELAY_S, moment_of, pod_key
from mcs.decisions.verdict_basis import Fact
from mcs.log.moments import Moment, frame_at, parse_moment
from mcs.log.reader import Ends, chronicle, chronicled, stored_at
from mcs.log.starting_state import starting_state
from mcs.names import PodKey
from mcs.planning.forecast import forecast
from mcs.ports import EventLog, Stored, Stream
from mcs.projections.state import State
from mcs.query.cache.log_cache import Past
from mcs.query.pods.history_table import history_data, history_view
from mcs.query.pods.pod_history import history_of
from mcs.query.why.comparison import ClusterChange, chances, changes, changes_view, dated
from mcs.query.why.explanation import Explanation, ExplanationBuilder, displaced, explain
from mcs.query.why.fact_sources import FactSources, Place, Position, facts_of
from mcs.query.why.why_json import Behind, why_data
from mcs.query.why.why_table import why_view
from mcs.text.amounts import iso_time
from mcs.text.log_lines import LogFormatter, LogLine

_SUGGESTED = 10
_PROGRESS_EVERY = 1000  # messages
_SHOWN_S = 0.2
_WIDTH = 160  # columns in a file or a pipe


class Read(msgspec.Struct):
    """The log up to a moment: names, the pod's lines, and the messages behind each fact."""

    formatter: LogFormatter
    lines: list[LogLine]
    sources: FactSources


async def why(
    source: LogSource,
    pod: str,
    cluster: str,
    *,
    at: str = "",
    compare: str = "",
    as_json: bool = False,
) -> None:
    """Print a pod's events and each cluster's verdict on it, at a moment; and what has changed
    since an earlier one, if that is given.
    """
    key = pod_key(pod)
    for text in (at, compare):
        parse_moment(text, 0.0)  # reject a wrong one before connecting
    async with open_log(source, name="mcs why") as log:
        earlier = await moment_of(source, log, compare) if compare else None
        past = await _read_past(log)
        moment = await moment_of(source, log, at)
        stories, read = await explained(log, past, moment, key, cluster, at=at, forecasts=True)
        behind = await events_behind(log, read.formatter, past.behind, stories)
        found = [
            await _changes(log, past, earlier, moment, each.uid) if earlier is not None else []
            for each in stories
        ]
    if as_json:
        data = [why_data(each, behind) for each in stories]
        if earlier is not None:
            for each, rows in zip(data, found, strict=True):
                each["compared"] = {"time": iso_time(earlier.time_ns), "clusters": rows}
        echo_json(data)
        return
    console = _output()
    for story, rows in zip(stories, found, strict=True):
        console.print(why_view(story, behind))
        if earlier is not None:
            console.print(changes_view(rows, earlier.time_ns))


async def _read_past(log: Log) -> Past:
    """Read the whole log, with the progress on standard error."""
    past = Past(log, log.snapshots, ProcessFork(), indexed=sys.maxsize)
    with ProgressDisplay("% of the log", delay_s=PROGRESS_DELAY_S) as display:
        reading = asyncio.create_task(past.follow(live=False))
        while not reading.done():
            await asyncio.wait([reading], timeout=_SHOWN_S)
            display.show("reading", int(past.read * 100), 100)
        await reading
    return past


async def _changes(
    log: EventLog, past: Past, earlier: Moment, moment: Moment, uid: str
) -> list[ClusterChange]:
    """What is different for a pod in each cluster, compared with an earlier moment."""
    proxy = (await past.at(moment.ends)).backlog.proxies.get(uid)
    if proxy is None:
        return []
    proxy = msgspec.structs.replace(proxy, backoff={})
    before = chances(await past.at(earlier.ends), proxy)
    found = changes(before, await past.at(moment.ends), proxy)
    times = {each.decision: 0 for row in found for each in row.holders}
    for decision in times:
        times[decision] = await stored_at(log, Stream.DECISIONS, decision)
    return dated(found, times)


async def explained(
    log: EventLog,
    past: Past,
    moment: Moment,
    key: PodKey,
    cluster: str,
    *,
    at: str = "",
    forecasts: bool = False,
) -> tuple[list[Explanation], Read]:
    """The explanations for the pods with a name, and what was read for them: the few messages that
    concern them. ``at``: how the user named the moment, if it is in the past. ``forecasts``: also
    say when those start that wait, which takes a second or more.

    Raises:
        Unknown: there is no such pod.
        LogLost, Unavailable.
    """
    found = Read(LogFormatter(), [], FactSources())
    about = past.messages(str(key))
    for stored in await _stored(log, about, moment):
        found.lines.extend(found.formatter.lines(stored))  # they name the pods
    named = dict(found.formatter.names.proxies)
    wanted = (key.namespace, key.name)
    if not at:
        found.formatter.names.learn_state(past.state)
    elif not any(each[1:] == wanted and cluster in {"", each[0]} for each in named.values()):
        # Maybe the log does not have their beginning any more.
        found.formatter.names.learn_state(await past.at(moment.ends))
    uids = _uids(found, key, cluster, at)

    read = Read(LogFormatter(), [], FactSources())
    if not named.keys() >= set(uids):
        read.formatter.names = found.formatter.names
    await _learn_victims(log, past, moment, found, read)
    about += [place for uid in uids for place in past.messages(uid)]
    for stored in await _stored(log, about, moment):
        read.lines += read.formatter.lines(stored)
    stories = [
        ExplanationBuilder.of(uid, read.formatter.names.proxies[uid], read.lines) for uid in uids
    ]
    for story in stories:
        if story.decisions:
            await _look(log, past, story, read)
    state = await past.at(moment.ends) if at else past.state
    read.formatter.names.learn_state(state)
    waiting = [uid for uid in uids if forecasts and state.backlog.queue.line_of(uid)]
    starts = forecast(state, waiting)
    explanations = [
        explain(
            each,
            state,
            moment.time_ns,
            read.sources,
            past=bool(at),
            forecast=starts.get(each.uid),
        )
        for each in stories
    ]
    return explanations, read


async def _learn_victims(
    log: EventLog, past: Past, moment: Moment, found: Read, read: Read
) -> None:
    """Learn the names of the pods that make room for those that were found."""
    others = {uid for line in found.lines for uid in displaced(line)}
    about = [place for uid in others for place in past.messages(uid)]
    for stored in await _stored(log, about, moment):
        read.formatter.lines(stored)


async def _look(log: EventLog, past: Past, story: ExplanationBuilder, read: Read) -> None:
    """Look at the state before the last cycle that decided about a pod."""
    last = max(story.decisions)
    frame = await frame_at(log, last)
    first = last - frame.index
    state = await past.at(Ends(first - 1, frame.based_on))
    story.look(state, frame)
    read.formatter.names.learn_state(state)  # verdicts are about these pods, too
    for sequence in range(first, first + frame.count):  # the cycle may have booked before
        stored = await log.get(Stream.DECISIONS, sequence)
        for line in read.formatter.lines(stored) if stored is not None else ():
            read.sources.note(line)


async def _stored(
    log: EventLog, places: Iterable[tuple[Stream, int]], moment: Moment
) -> list[Stored]:
    """Messages up to a moment, in the order in which ``chronicle`` has them."""
    found: dict[Stream, list[Stored]] = {stream: [] for stream in Stream}
    for stream, sequence in sorted(set(places)):
        if sequence <= moment.ends.last(stream):
            stored = await log.get(stream, sequence)
            if stored is not None:
                found[stream].append(stored)
    return list(merge(*found.values(), key=chronicled))


async def history(
    source: LogSource, pod: str, cluster: str, *, at: str = "", as_json: bool = False
) -> None:
    """Print all events of the pods with a name, up to a moment."""
    key = pod_key(pod)
    parse_moment(at, 0.0)
    async with open_log(source, name="mcs history") as log:
        moment = await moment_of(source, log, at)
        state = await starting_state(log, log.snapshots, moment.ends, State, whole=True)
        read = await _read(log, moment, key, state)
    histories = [
        history_of(uid, read.formatter.names.proxies[uid], read.lines, moment.time_ns)
        for uid in _uids(read, key, cluster, at)
    ]
    if as_json:
        echo_json([history_data(each) for each in histories])
    else:
        _output().print(history_view(histories))


def _output() -> Output:
    """A console that is wide enough for tables, unless a terminal limits it."""
    narrow = sys.stdout.isatty() or "COLUMNS" in os.environ
    return Output(highlight=False, width=None if narrow else _WIDTH)


async def _read(log: EventLog, moment: Moment, key: PodKey, state: State) -> Read:
    """Read both streams up to a moment, and keep the lines about one pod. ``state``: the one with
    which the log begins.
    """
    read, done = Read(LogFormatter(), [], FactSources()), 0
    read.formatter.names.learn_state(state)
    named = (key.namespace, key.name)
    with ProgressDisplay("messages", delay_s=PROGRESS_DELAY_S) as display:
        async with aclosing(chronicle(log, moment.ends)) as messages:
            async for stored in messages:
                for line in read.formatter.lines(stored):
                    read.sources.note(line)
                    if line.uid and (line.proxy is None or line.proxy[1:] == named):
                        read.lines.append(line)
                done += 1
                if done % _PROGRESS_EVERY == 0:
                    display.show("reading", done, moment.ends.total)
    return read


async def events_behind(
    log: EventLog,
    formatter: LogFormatter,
    behind: Callable[[Fact, Position], Place | None],
    explanations: list[Explanation],
) -> Behind:
    """Read the events that the verdicts are based on."""
    wanted = {
        (fact, moment.position): place
        for story in explanations
        for moment in (story.moment, story.now)
        if moment is not None
        for row in moment.verdicts
        for fact in row.basis.facts
        if (place := behind(fact, moment.position)) is not None
    }
    found = {}
    for (fact, position), place in wanted.items():
        stored = await log.get(place.stream, place.sequence)
        for line in formatter.lines(stored) if stored is not None else ():
            if fact in facts_of(line):
                found[fact, position] = line
    return found


def _uids(read: Read, key: PodKey, cluster: str, at: str) -> list[str]:
    """The uids of the pods with that name, oldest first."""
    uids = [
        uid
        for uid, named in read.formatter.names.proxies.items()
        if (named.namespace, named.name) == (key.namespace, key.name)
        and cluster in {"", named.cluster}
    ]
    if not uids:
        _unknown(key, cluster, at, read.formatter)
    return uids


def _unknown(key: PodKey, cluster: str, at: str, formatter: LogFormatter) -> NoReturn:
    named = formatter.names.proxies.values()
    known = sorted({f"{each.namespace}/{each.name}" for each in named})
    where = f" from cluster {cluster}" if cluster else ""
    where += f" up to {at}" if at else ""
    near = difflib.get_close_matches(str(key), known, n=_SUGGESTED) or known[:_SUGGESTED]
    if not near:
        raise Unknown(f"there is no elected pod {key}{where}; there are none at all")
    raise Unknown(f"there is no elected pod {key}{where}; similar: {', '.join(near)}")
