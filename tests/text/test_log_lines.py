"""The log as lines: one for each event, with its position and its clusters."""

import json

from mcs.events import codec
from mcs.events.frames import DecisionFrame
from mcs.events.observations import DelegateReported, KubernetesEvent, OperatorAction
from mcs.ports import StoredMessage
from mcs.text.log_lines import LogFormatter, encode_log_line, format_log_columns, format_log_line
from mcs.text.rich_text import to_rich_text
from mcs.text.styled_text import to_plain_text
from tests.log_builder import World, delegate, node, proxy
from tests.support.events import DECIDED
from tests.support.log_lines import lines_of


def busy():
    world = World()
    world.join("c1", node("n1", cpu=300))
    world.join("c2", node("n1", cpu=100))
    world.proxies("c1", proxy("u1"), proxy("u2"))
    world.cycle()
    world.delegates("c1", "c1", delegate("u1.1", node="n1"))
    world.heartbeat("c1")
    world.mark()
    return world


def test_each_event_is_one_line_with_its_position():
    lines = lines_of(busy())
    texts = [to_plain_text(format_log_line(line))[14:] for line in lines]

    assert "obs 11    c1                   proxy default/pod-u1 requests 200m cpu" in texts
    (placed,) = [text for text in texts if "placed" in text]
    assert placed.startswith("dec 3     c1 → c1              placed default/pod-u1 on c1 node n1")
    (waiting,) = [text for text in texts if "is waiting" in text]
    assert waiting.startswith(
        "dec 2     c1                   default/pod-u2 is waiting: c1: not enough"
    )


def test_newlines_in_untrusted_text_cannot_forge_a_log_line():
    forged = "x\n12:00:00.000  dec 9  placed ml/other"
    world = busy()
    report = KubernetesEvent(reason="Failed", message=forged)
    world.delegates("c1", "c1", DelegateReported(placement="u1.1", events=(report,)))
    world.command(id="a", verb=OperatorAction.CORDON, cluster="c1", by=forged)

    found = [line for line in lines_of(world) if "ml/other" in to_plain_text(format_log_line(line))]

    assert len(found) == 2
    assert all("x␤12:00:00" in to_rich_text(format_log_line(line)).plain for line in found)
    assert "\n" not in "".join(json.loads(encode_log_line(line))["text"] for line in found)
    assert all(
        forged in json.dumps(json.loads(encode_log_line(line))).replace("\\n", "\n")
        for line in found
    )


def test_log_lines_for_heartbeats_and_resyncs_are_marked_as_quiet():
    quiet = {type(line.event).__name__ for line in lines_of(busy()) if line.quiet}

    assert quiet == {"ClusterHeartbeat", "SchedulerHeartbeat", "ResyncStarted", "ResyncCompleted"}


def test_a_delegate_is_named_after_its_proxy():
    line = next(line for line in lines_of(busy()) if "delegate of" in to_plain_text(line.words))

    assert line.uid == "u1"
    assert (line.proxy.cluster, line.proxy.name) == ("c1", "pod-u1")
    assert line.clusters == ("c1", "c1")


def test_a_log_line_in_json_format_contains_the_whole_event():
    placed = DECIDED["placed default/step-3 on c1 node n2 (attempt 1), requesting 200m cpu"]
    frame = DecisionFrame(
        term=1,
        cycle=1,
        based_on=0,
        previous="",
        observations_digest="",
        state_digest="",
        events=(placed,),
    )
    (line,) = LogFormatter().format_message(
        StoredMessage(9, "mcs.dec.c1.c2", 1_000_000_001, codec.encode(frame))
    )

    found = json.loads(encode_log_line(line))

    assert found["event"]["digest"] == "SECRET"
    assert (found["stream"], found["sequence"]) == ("DECISIONS", 9)
    assert found["time"] == "1970-01-01T00:00:01.000000001Z"
    assert found["clusters"] == ["c2", "c1"]
    assert "SECRET" not in found["text"]


def test_an_unreadable_message_is_shown_as_a_line():
    formatter = LogFormatter()
    (garbage,) = formatter.format_message(StoredMessage(1, "mcs.obs.c1.proxy", 0, b"{"))
    strange = b'{"schema":9,"cluster":"c1","channel":"proxy","events":[{"type":"new.thing"}]}'
    (unknown,) = formatter.format_message(StoredMessage(2, "mcs.obs.c1.proxy", 0, strange))
    (decision,) = formatter.format_message(StoredMessage(1, "mcs.dec.c2.c1", 0, b"{"))

    assert to_plain_text(garbage.words).startswith("unreadable: ")
    assert to_plain_text(unknown.words) == "unknown event new.thing"
    assert garbage.event is unknown.event is None
    assert garbage.clusters == unknown.clusters == ("c1",)
    assert decision.clusters == ("c1", "c2")


def test_a_log_line_names_no_cluster_if_its_subject_has_no_valid_cluster_name():
    for subject in ("mcs.dec._._", "mcs.obs._clock", "mcs.obs.C\x1b[31m.proxy"):
        (line,) = LogFormatter().format_message(StoredMessage(1, subject, 0, b"{"))
        assert line.clusters == ()


def test_a_log_line_has_the_same_text_whether_it_is_formatted_in_columns_or_as_one_line():
    line = lines_of(busy())[0]

    parts = [to_plain_text(column) for column in format_log_columns(line)]

    assert "".join(parts).replace(" ", "") == to_plain_text(format_log_line(line)).replace(" ", "")


def test_colours_do_not_change_the_text():
    for line in lines_of(busy()):
        assert to_rich_text(format_log_line(line)).plain == to_plain_text(format_log_line(line))
