import msgspec

from mcs.kubernetes.kinds import Condition, Pod
from mcs.kubernetes.status.status_patch import build_status_patch, diff_conditions

POD = msgspec.convert(
    {
        "metadata": {"uid": "u-1"},
        "status": {"conditions": [{"type": "A", "status": "True", "lastTransitionTime": "t0"}]},
    },
    Pod,
)


def test_no_status_patch_is_built_if_there_are_no_changes():
    assert build_status_patch(POD) is None
    assert build_status_patch(POD, annotations={}, changes={}) is None


def test_a_patch_has_the_pods_uid_as_precondition():
    assert build_status_patch(
        POD, annotations={"a": "b"}, changes={"phase": "Failed"}, let_go="f"
    ) == {
        "metadata": {
            "uid": "u-1",
            "annotations": {"a": "b"},
            "$deleteFromPrimitiveList/finalizers": ["f"],
        },
        "status": {"phase": "Failed"},
    }


def test_only_conditions_that_differ_are_patched():
    same = Condition(type="A", status="True", last_transition_time="t9")
    new = Condition(type="B", status="False", reason="R")

    assert diff_conditions(POD, [same], at="t1") == []
    assert diff_conditions(POD, [same, new], at="t1") == [
        {
            "type": "B",
            "status": "False",
            "reason": "R",
            "message": None,
            "lastTransitionTime": "t1",
        }
    ]
    turned = diff_conditions(POD, [Condition(type="A", status="False")], at="t1")
    assert turned[0]["lastTransitionTime"] == "t1"
