"""The manual describes every placement policy, and its example policy works."""

import numpy as np

from mcs.decisions.policies.candidates import Candidates
from mcs.decisions.policies.registry import FORMS
from tests.docs.pages import blocks, code, sections, table


def test_the_guide_says_when_to_use_each_policy():
    rows = table(sections("administration/change-settings.md", level=2)["Change the policy"])

    assert sorted(code(row[0]) for row in rows) == sorted(FORMS)


def test_every_policy_is_documented_with_the_scale_of_its_score():
    rows = table(sections("reference/scheduling-rules.md", level=2)["Placement policies"])

    assert sorted(code(name) for name, _, scale in rows if scale) == sorted(FORMS)


def test_the_documented_example_policy_works_as_described():
    (source,) = blocks("contributing/writing-a-policy.md", "python")
    module = {}
    exec(source, module)
    policy = module["MostFreeCores"]()
    seen = Candidates(
        names=("c1", "c2"),
        source="c1",
        replicas=np.array([9, 1]),
        totals={"cpu": np.array([8000, 64_000])},
        free={"cpu": np.array([4000, 10_000])},
    )

    assert policy.score(seen, {"cpu": 1}).tolist() == [4000, 10_000]
    assert policy.scale(np.array([-1, 0, 100_000, 10**8, 10**12])).tolist() == [0, 0, 1, 1000, 1000]
