"""Builds the explanations of `mcs why` from a test's log."""

from mcs.ports import StoredMessage
from mcs.projections.listeners import CycleListener
from mcs.projections.state import State
from mcs.query.cache.fact_sources import VerdictEvidenceIndex, get_facts_changed_by_line
from mcs.query.why.explanation import ProxyExplanationBuilder, build_proxy_explanation
from mcs.text.log_lines import LogFormatter


def lines_of(world, formatter):
    """Every line of a log, observations first."""
    for message in world.observations:
        yield from formatter.format_message(StoredMessage(*message))
    for sequence, subject, data, _ in world.decisions:
        yield from formatter.format_message(StoredMessage(sequence, subject, 0, data))


def explanation_of(world, uid):
    """The explanation of a proxy, as ``mcs why`` builds it from a log."""
    formatter, sources = LogFormatter(), VerdictEvidenceIndex()
    lines = list(lines_of(world, formatter))
    for line in lines:
        sources.add(line)
    explanation = ProxyExplanationBuilder.from_log_lines(uid, *_named(uid, formatter, lines))
    state = State(CycleListener(explanation.record_verdicts))
    for sequence, subject, data, frame in world.decisions:
        while state.observed.sequence < frame.based_on:
            state.observe(*world.observations[state.observed.sequence])
        state.fold_decision_frame(sequence, subject, data, frame)
    while state.observed.sequence < len(world.observations):
        state.observe(*world.observations[state.observed.sequence])
    return build_proxy_explanation(explanation, state, world.now_ns, sources)


def _named(uid, formatter, lines):
    return formatter.names.proxies[uid], lines


def behind(world, explanation):
    """The events that the verdicts are based on, as ``mcs why`` finds them."""
    lines, sources = list(lines_of(world, LogFormatter())), VerdictEvidenceIndex()
    for line in lines:
        sources.add(line)
    found = {}
    for moment in filter(None, (explanation.last_decision, explanation.now)):
        for fact in (fact for row in moment.verdicts for fact in row.basis.facts):
            place = sources.find_last_change(fact, moment.position)
            for line in lines:
                if (line.stream, line.sequence) == place and fact in get_facts_changed_by_line(
                    line
                ):
                    found[fact, moment.position] = line
    return found
