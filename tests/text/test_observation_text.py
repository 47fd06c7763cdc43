"""Each observation is one readable sentence."""

from typing import get_args

import msgspec
import pytest

from mcs.events.decisions import PodPlaced
from mcs.events.observations import Observation, Phase
from mcs.text.observation_text import describe_observation, style_phase
from mcs.text.pod_names import PodNameIndex
from mcs.text.styled_text import bad, good, to_plain_text, wait
from tests.support.events import OBSERVED


@pytest.fixture(scope="module")
def names():
    learned = PodNameIndex()
    for event in OBSERVED.values():
        learned.record_event(event, "c1")
    return learned


@pytest.mark.parametrize("sentence", OBSERVED)
def test_each_observation_has_the_expected_description(sentence, names):
    # Encode and decode the event, so that it has the form in which a reader receives it.
    event = msgspec.convert(msgspec.to_builtins(OBSERVED[sentence]), Observation)

    assert to_plain_text(describe_observation(event, "c1", "delegate.c2", names)) == sentence


def test_the_examples_cover_every_observation_type():
    assert {type(event) for event in OBSERVED.values()} == set(get_args(Observation))


def test_descriptions_never_include_pod_manifests(names):
    sentences = [
        to_plain_text(describe_observation(event, "c1", "proxy", names))
        for event in OBSERVED.values()
    ]

    assert not any("SECRET" in sentence for sentence in sentences)


def test_an_unknown_proxy_is_shown_by_a_part_of_its_uid():
    event = OBSERVED["delegate of default/step-3 is Running on n2"]

    assert "proxy u1…" in to_plain_text(
        describe_observation(event, "c1", "delegate.c2", PodNameIndex())
    )


def test_a_local_pod_is_not_described_as_a_delegate(names):
    where = {"uid": "u9", "source": "c1", "namespace": "default", "name": "step-9"}
    placed = PodPlaced(
        placement="u9.1", target="c1", delegate="step-9", digest="", node="n", **where
    )
    names.record_event(placed, "c1")
    event = msgspec.structs.replace(
        OBSERVED["delegate of default/step-3 is Running on n2"], placement="u9.1"
    )

    assert (
        to_plain_text(describe_observation(event, "c1", "delegate.c1", names))
        == "default/step-9 is Running on n2"
    )


def test_pod_phases_are_styled_by_outcome():
    assert style_phase(Phase.FAILED) == bad("Failed")
    assert style_phase(Phase.SUCCEEDED) == good("Succeeded")
    assert style_phase(Phase.PENDING) == wait("Pending")
