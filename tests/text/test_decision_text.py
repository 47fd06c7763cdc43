"""Each decision is one readable sentence."""

from typing import get_args

import pytest

from mcs.events.decisions import Decision
from mcs.text.decision_text import decided, reasons_words
from mcs.text.phrases import plain
from tests.support.events import DECIDED


@pytest.mark.parametrize("sentence", DECIDED)
def test_a_decision_as_a_sentence(sentence):
    assert plain(decided(DECIDED[sentence])) == sentence


def test_the_examples_have_every_type_of_decision():
    assert {type(event) for event in DECIDED.values()} == set(get_args(Decision))


def test_a_pod_waits_in_a_federation_without_clusters():
    assert plain(reasons_words({})) == "no cluster has joined the federation"
