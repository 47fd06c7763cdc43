"""Traces and summaries of runs."""

from mcs.text.phrases import plain
from simulator.plan import CordonNode, Kill
from simulator.runner import run
from simulator.trace import plan_lines, summary, trace_lines
from tests.simulator.test_runner import QUIET


def test_a_trace_has_plan_log_and_writes():
    kill = Kill(at_s=6, process="agent-c2-1", calls=0, down_s=1)
    result = run(QUIET.only(faults=(kill,)), keep_trace=True)
    plan = [plain(words) for words in plan_lines(result)]
    assert plan[0] == "  c1: source and target; nodes 1000m; agents 1"
    assert plan[-1].startswith("  fault        6.00 s  Kill process=agent-c2-1")

    lines = [plain(words) for words in trace_lines(result)]
    assert lines == sorted(lines, key=lambda line: float(line.split(" s ")[0]))
    text = "\n".join(lines)
    assert "—— 6.00 s  Kill process=agent-c2-1" in text
    assert "agent-c2-1" in text
    assert "is killed" in text
    assert "placed work/b-0 on c" in text
    assert "patch pods b-0 in c1" in text
    assert "a scheduler became active: term 1" in text
    assert "recovery begins" in text
    assert [plain(words) for words in trace_lines(result, last=3)] == lines[-3:]


def test_the_summary_is_a_sentence():
    result = run(QUIET)
    assert plain(summary(result)).startswith("seed 3: ")
    assert plain(summary(result)).endswith(" frames, 4 pods, no fault: every invariant held")
    result.failure = "I1: two of them"
    assert plain(summary(result)).endswith("no fault: I1: two of them")


def test_operations_are_in_the_trace():
    item = CordonNode(at_s=1, cluster="c1", number=0, for_s=2)
    result = run(QUIET.only(workload=(*QUIET.workload, item)), keep_trace=True)
    assert any("CordonNode cluster=c1" in plain(words) for words in trace_lines(result))
