import pytest

from mcs.kubernetes.drift import contains

NAME = "kubernetes.io/metadata.name"
OWN = {"key": "elect", "operator": "In", "values": ["all"]}


@pytest.mark.parametrize(
    ("key", "operator", "values", "is_accepted"),
    [
        ("kubernetes.azure.com/managedby", "NotIn", ["aks"], True),
        ("control-plane", "DoesNotExist", None, True),
        (NAME, "NotIn", ["kube-system", "gke-managed-cim"], True),
        (NAME, "NotIn", ["kube-system", "team"], False),
        (NAME, "DoesNotExist", None, False),
        ("elect", "NotIn", ["all"], False),
        ("team", "In", ["a"], False),
    ],
)
def test_a_selector_may_gain_only_exclusions_of_a_platform(key, operator, values, is_accepted):
    added, wanted = (
        {"key": key, "operator": operator, "values": values},
        {"matchExpressions": [OWN]},
    )

    assert contains({"matchExpressions": [OWN, added]}, wanted) is is_accepted
    assert contains({"matchExpressions": [added, OWN]}, wanted) is is_accepted
    assert not contains({"matchExpressions": [added]}, wanted)


def test_an_additional_subject_is_drift():
    assert not contains({"subjects": [{"name": "a"}, {"name": "b"}]}, {"subjects": [{"name": "a"}]})
