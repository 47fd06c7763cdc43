"""The trace and the summary of a run show its plan, events and result."""

from mcs.text.styled_text import to_plain_text
from simulator.plan import CordonNode, Kill
from simulator.runner import run
from simulator.trace import format_plan, format_summary, format_trace
from tests.simulator.plans import FAULT_FREE_PLAN


def test_trace_shows_the_plan_log_events_and_api_writes():
    kill = Kill(at_s=6, process="agent-c2-1", calls=0, down_s=1)
    result = run(FAULT_FREE_PLAN.replace(faults=(kill,)), keep_trace=True)
    plan = [to_plain_text(styled) for styled in format_plan(result)]
    assert plan[0] == "  c1: source and target; nodes 1000m; agents 1"
    assert plan[-1].startswith("  fault        6.00 s  Kill process=agent-c2-1")

    lines = [to_plain_text(styled) for styled in format_trace(result)]
    assert lines == sorted(lines, key=lambda line: float(line.split(" s ")[0]))
    text = "\n".join(lines)
    assert "—— 6.00 s  Kill process=agent-c2-1" in text
    assert "agent-c2-1" in text
    assert "is killed" in text
    assert "placed work/b-0 on c" in text
    assert "patch pods b-0 in c1" in text
    assert "a scheduler became active: term 1" in text
    assert "recovery begins" in text
    assert [to_plain_text(styled) for styled in format_trace(result, last=3)] == lines[-3:]


def test_summary_shows_the_seed_totals_and_result():
    result = run(FAULT_FREE_PLAN)
    assert to_plain_text(format_summary(result)).startswith("seed 3: ")
    assert to_plain_text(format_summary(result)).endswith(
        " frames, 4 pods, no fault: every invariant held"
    )
    result.failure = "I1: two of them"
    assert to_plain_text(format_summary(result)).endswith("no fault: I1: two of them")


def test_the_simulation_trace_lists_the_operations_of_simulated_users():
    item = CordonNode(at_s=1, cluster="c1", number=0, for_s=2)
    result = run(
        FAULT_FREE_PLAN.replace(workload=(*FAULT_FREE_PLAN.workload, item)), keep_trace=True
    )
    assert any("CordonNode cluster=c1" in to_plain_text(styled) for styled in format_trace(result))
