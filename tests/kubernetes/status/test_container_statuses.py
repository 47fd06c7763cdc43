import msgspec

from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.status.container_statuses import diff_container_statuses
from mcs.kubernetes.status.delegate_status import ContainerState, ContainerStatus, DelegateStatus

POD = msgspec.convert(
    {"spec": {"containers": [{"name": "a"}, {"name": "b"}], "restartPolicy": "Never"}}, Pod
)


def seen(*names, **state):
    statuses = tuple(ContainerStatus(name=name, state=ContainerState(**state)) for name in names)
    return DelegateStatus(container_statuses=statuses)


def test_equal_container_statuses_need_no_patch():
    assert diff_container_statuses(POD, seen("a", running={}), seen("a", running={})) == {}


def test_container_statuses_are_cleared_only_on_an_unbound_proxy():
    waiting = seen("a", waiting={"reason": "ErrImagePull"})
    bound = msgspec.structs.replace(POD, spec=msgspec.structs.replace(POD.spec, node_name="n"))

    assert diff_container_statuses(bound, seen("a", running={}), DelegateStatus()) == {}
    assert diff_container_statuses(POD, waiting, DelegateStatus()) == {"containerStatuses": None}


def test_a_patch_of_container_statuses_contains_the_whole_list_with_all_required_fields():
    changes = diff_container_statuses(
        POD, seen("a", running={}), seen("a", "b", "istio", running={})
    )

    assert [item["name"] for item in changes["containerStatuses"]] == ["a", "b"]
    assert changes["containerStatuses"][0] == {
        "name": "a",
        "ready": False,
        "restartCount": 0,
        "image": "",
        "imageID": "",
        "state": {"running": {}},
        "lastState": {},
    }


def test_a_terminated_container_keeps_its_status_while_other_container_statuses_are_updated():
    now = seen("a", terminated={"exitCode": 0})

    changes = diff_container_statuses(POD, now, seen("a", "b", waiting={}))

    states = {item["name"]: item["state"] for item in changes["containerStatuses"]}
    assert states == {"a": {"terminated": {"exitCode": 0}}, "b": {"waiting": {}}}
