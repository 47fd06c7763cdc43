"""Subjects of the log."""

import pytest

from mcs.errors import BadSubject
from mcs.events import subjects


def test_formatted_subjects_parse_back_to_their_parts():
    channel = subjects.delegate_channel("c2")

    assert subjects.parse_observation(subjects.observation("c1", channel)) == ("c1", channel)
    assert subjects.delegate_source(channel) == "c2"
    assert subjects.delegate_source("capacity") is None
    assert subjects.parse_observation(subjects.TICKS) == ("_clock", "")
    assert subjects.parse_observation(subjects.build_operator_subject("cordon")) == (
        "_operator",
        "cordon",
    )
    assert subjects.parse_decision(subjects.decision("c2", "c1")) == ("c2", "c1")
    assert subjects.parse_decision(subjects.GLOBAL_DECISIONS) == ("", "")
    assert (
        subjects.build_request_subject("c1", "_scheduler", "resync")
        == "mcs.ctl.c1._scheduler.resync"
    )
    assert subjects.to_incoming_request_subject("mcs.ctl.mcs.in.x") == "mcs.in.mcs.in.x"
    assert subjects.to_outgoing_request_subject("mcs.in.mcs.in.x") == "mcs.ctl.mcs.in.x"
    assert subjects.to_outgoing_request_subject("mcs.ctl.mcs.in.x") == "mcs.ctl.mcs.in.x"


@pytest.mark.parametrize("subject", ["", "mcs.obs", "mcs.obs.c1", "mcs.dec.a.b", "mcs.obs.c1..x"])
def test_subjects_outside_the_observations_stream_do_not_parse_as_observations(subject):
    with pytest.raises(BadSubject):
        subjects.parse_observation(subject)


@pytest.mark.parametrize("subject", ["", "mcs.dec.a", "mcs.dec.a.b.c", "mcs.obs.a.b", "mcs.dec..a"])
def test_subjects_outside_the_decisions_stream_do_not_parse_as_decisions(subject):
    with pytest.raises(BadSubject):
        subjects.parse_decision(subject)


@pytest.mark.parametrize(
    "subject",
    [
        *["mcs.obs.C1.proxy", "mcs.obs._.proxy", "mcs.obs._new.cluster", "mcs.obs.c1.x"],
        *["mcs.obs.c1.proxy.x", "mcs.obs.c1.delegate", "mcs.obs.c1.delegate._clock"],
        *["mcs.obs._clock.x", "mcs.obs._operator", "mcs.obs._operator.a.b", "mcs.obs.é.proxy"],
    ],
)
def test_an_observation_subject_needs_a_valid_cluster_name_and_a_known_channel(subject):
    with pytest.raises(BadSubject):
        subjects.parse_observation(subject)
