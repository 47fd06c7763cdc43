"""Each decision is one readable sentence."""

from typing import get_args

import pytest

from mcs.events.decisions import Decision
from mcs.text.decision_text import describe_decision, describe_deferral_reasons
from mcs.text.styled_text import to_plain_text
from tests.support.events import DECIDED


@pytest.mark.parametrize("sentence", DECIDED)
def test_each_decision_has_the_expected_description(sentence):
    assert to_plain_text(describe_decision(DECIDED[sentence])) == sentence


def test_the_examples_cover_every_decision_type():
    assert {type(event) for event in DECIDED.values()} == set(get_args(Decision))


def test_an_empty_federation_is_reported_as_the_reason_for_waiting():
    assert to_plain_text(describe_deferral_reasons({})) == "no cluster has joined the federation"
