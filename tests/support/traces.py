"""Builds the trace spans of the pods in a log."""

from mcs.query.pods.pod_trace import PodSpanBuilder
from tests.support.pod_lives import lines_in_time


def spans_of(world, older=()):
    lines, _ = lines_in_time(world)
    traces = PodSpanBuilder(older)
    return [span for line in lines for span in traces.apply(line)]
