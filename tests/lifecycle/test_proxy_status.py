import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from mcs.events.observations import DelegateObserved, End, Phase
from mcs.kubernetes.kinds import Condition, Pod
from mcs.kubernetes.observations import observe_delegate
from mcs.lifecycle import proxy_status
from mcs.names import Keys
from mcs.ports import Patch
from mcs.testing.api_server.patches import patched

KEYS = Keys()
AT = "2026-01-01T00:01:00Z"
EARLIER = "2026-01-01T00:00:00Z"
DELEGATE = {KEYS.proxy_uid_label: "u-1", KEYS.attempt_label: "1", KEYS.source_label: "c1"}


def as_pod(document):
    return msgspec.json.decode(msgspec.json.encode(document), type=Pod)


def proxy(*, node="mcs-c2", status=None, annotations=None, finalizers=True, **spec):
    return {
        "metadata": {
            "name": "a",
            "uid": "u-1",
            "finalizers": ["other/one", KEYS.proxy_finalizer] if finalizers else ["other/one"],
            "annotations": {KEYS.elect_annotation: "", **(annotations or {})},
        },
        "spec": {
            "containers": [{"name": "c"}],
            "schedulerName": "mcs",
            **({"nodeName": node} if node else {}),
            **spec,
        },
        "status": {"phase": "Pending", "qosClass": "BestEffort", **(status or {})},
    }


def delegate(phase="Running", *, annotations=None, **status):
    pod = {
        "metadata": {"labels": DELEGATE, "annotations": annotations or {}},
        "status": {"phase": phase, **status},
    }
    return observe_delegate(as_pod(pod), "u-0.1", KEYS)


def container(name="c", **state):
    return {"name": name, "state": state, "ready": "running" in state, "image": "i"}


def condition(type, status, *, reason=None, time=EARLIER):
    made = {"type": type, "status": status, "lastTransitionTime": time}
    return made | ({"reason": reason} if reason else {})


def show(document, seen, **options):
    """Return the proxy with the mirror patch applied, and assert that no second patch is needed."""
    patch = proxy_status.build_proxy_status_patch(as_pod(document), seen, KEYS, at=AT, **options)
    if patch is None:
        return document
    assert patch["metadata"]["uid"] == "u-1"
    after = patched(document, patch, Patch.STRATEGIC)
    assert (
        proxy_status.build_proxy_status_patch(as_pod(after), seen, KEYS, at="later", **options)
        is None
    )
    return after


def by_type(document):
    return {item["type"]: item for item in document["status"].get("conditions", [])}


def test_a_bound_proxy_shows_the_status_of_its_running_delegate():
    running = {"startedAt": EARLIER}
    seen = delegate(
        startTime=EARLIER,
        conditions=[condition("Ready", "True"), condition("Initialized", "True")],
        containerStatuses=[container(running=running)],
        podIP="10.0.0.1",
        qosClass="Burstable",
        observedGeneration=4,
        hostIP="1.2.3.4",
    )

    after = show(proxy(), seen)

    status = after["status"]
    assert (status["phase"], status["startTime"]) == ("Running", EARLIER)
    assert status["qosClass"] == "BestEffort"
    assert not {"podIP", "podIPs", "hostIP", "observedGeneration"} & status.keys()
    assert by_type(after)["Ready"] == condition("Ready", "True")
    assert status["containerStatuses"][0]["state"] == {"running": running}
    assert after["metadata"]["annotations"][KEYS.delegate_ips_annotation] == "10.0.0.1"


def test_a_bound_proxy_gets_a_true_pod_scheduled_condition():
    waiting = condition("PodScheduled", "False", reason="WaitingForCluster")

    after = show(proxy(status={"conditions": [waiting]}), delegate("Pending"))

    assert by_type(after)["PodScheduled"] == condition("PodScheduled", "True", time=AT)


def test_an_unbound_proxy_stays_pending_although_its_delegate_is_running():
    after = show(proxy(node=""), delegate(annotations={"a": "b"}))

    assert after["status"]["phase"] == "Pending"
    assert "a" not in after["metadata"]["annotations"]


def test_an_unbound_proxy_shows_its_containers_and_why_it_is_not_bound():
    creating = container(waiting={"reason": "ContainerCreating"})
    seen = delegate("Pending", containerStatuses=[creating])

    after = show(proxy(node=""), seen, waits="starts in cluster c2")

    assert after["status"]["containerStatuses"][0]["state"] == creating["state"]
    scheduled = by_type(after)["PodScheduled"]
    assert (scheduled["status"], scheduled["reason"]) == ("False", "WaitingForDelegate")
    assert scheduled["message"] == "starts in cluster c2"


def test_an_unbound_proxy_shows_the_terminal_phase_of_its_delegate():
    assert show(proxy(node=""), delegate("Succeeded"))["status"]["phase"] == "Succeeded"


@pytest.mark.parametrize(
    ("before", "seen", "after"),
    [
        ("Pending", "Running", "Running"),
        ("Running", "Pending", "Running"),
        ("Running", "Unknown", "Running"),
        ("Running", "Failed", "Failed"),
        ("Pending", "Succeeded", "Succeeded"),
        ("Succeeded", "Running", "Succeeded"),
        ("Failed", "Succeeded", "Failed"),
        ("Succeeded", "Failed", "Succeeded"),
        ("Failed", "Pending", "Failed"),
    ],
)
def test_the_phase_of_a_proxy_never_returns_to_an_earlier_phase(before, seen, after):
    assert show(proxy(status={"phase": before}), delegate(seen))["status"]["phase"] == after


def test_an_outdated_pending_status_of_the_delegate_does_not_change_a_running_proxy():
    status = {"phase": "Running", "containerStatuses": [container(running={})]}
    document = proxy(status=status)

    assert show(document, delegate("Pending", reason="Old")) == document


def test_a_failed_proxy_shows_the_exit_codes_messages_and_restart_counts_of_its_delegate():
    terminated = {"exitCode": 3, "message": "out of luck", "reason": "Error", "finishedAt": AT}
    last = {"terminated": {"exitCode": 1}}
    ended = {**container(terminated=terminated), "restartCount": 2, "lastState": last}

    after = show(proxy(), delegate("Failed", reason="R", message="M", containerStatuses=[ended]))

    status = after["status"]
    assert (status["phase"], status["reason"], status["message"]) == ("Failed", "R", "M")
    [shown] = status["containerStatuses"]
    assert shown["state"] == {"terminated": terminated}
    assert (shown["restartCount"], shown["lastState"]) == (2, last)


def test_containers_that_the_target_injected_are_not_shown():
    seen = delegate(
        containerStatuses=[container("istio"), container("c")],
        initContainerStatuses=[container("istio-init"), container("i")],
    )

    status = show(proxy(initContainers=[{"name": "i"}]), seen)["status"]

    assert [item["name"] for item in status["containerStatuses"]] == ["c"]
    assert [item["name"] for item in status["initContainerStatuses"]] == ["i"]


def test_an_outdated_status_reason_is_removed_from_the_proxy():
    document = proxy(status={"phase": "Running", "reason": "NodeLost", "message": "m"})

    status = show(document, delegate())["status"]

    assert not {"reason", "message"} & status.keys()


def test_conditions_of_other_controllers_are_kept():
    disruption = condition("DisruptionTarget", "True", reason="EvictionByEvictionAPI")

    after = show(
        proxy(status={"conditions": [disruption]}),
        delegate(conditions=[condition("Ready", "True")]),
    )

    assert by_type(after)["DisruptionTarget"] == disruption


def test_a_proxy_marked_unready_by_the_node_controller_becomes_ready_if_its_delegate_is_ready():
    seen = delegate(conditions=[condition("Ready", "True")])
    marked = condition("Ready", "False", reason="NodeNotReady", time=AT)
    document = proxy(status={"phase": "Running", "conditions": [marked]})

    assert by_type(show(document, seen))["Ready"]["status"] == "True"
    assert by_type(show(document, seen))["Ready"].get("reason") is None


def test_a_condition_with_the_same_status_keeps_its_transition_time():
    document = proxy(status={"conditions": [condition("Ready", "False", reason="A", time="t0")]})

    after = show(document, delegate(conditions=[condition("Ready", "False", reason="B")]))

    assert by_type(after)["Ready"] == condition("Ready", "False", reason="B", time="t0")


def test_a_proxy_shows_the_ip_addresses_of_its_delegate_if_they_are_reachable():
    addresses = [{"ip": "10.0.0.2"}, {"ip": "fd00::2"}]
    old = {"podIP": "10.0.0.1", "podIPs": [{"ip": "10.0.0.1"}]}

    status = show(proxy(status=old), delegate(podIPs=addresses), reachable=True)["status"]

    assert (status["podIP"], status["podIPs"]) == ("10.0.0.2", addresses)


def test_both_addresses_of_a_dual_stack_pod_are_annotated():
    seen = delegate(podIPs=[{"ip": "10.0.0.2"}, {"ip": "fd00::2"}])

    assert (
        show(proxy(), seen)["metadata"]["annotations"][KEYS.delegate_ips_annotation]
        == "10.0.0.2,fd00::2"
    )


def test_annotations_added_to_the_delegate_are_copied_to_the_proxy():
    seen = delegate(
        annotations={"workflows.argoproj.io/outputs": "{}", KEYS.proxy_name_annotation: "x"}
    )

    annotations = show(proxy(), seen)["metadata"]["annotations"]

    del annotations[KEYS.mirrored_digests_annotation]
    assert annotations == {KEYS.elect_annotation: "", "workflows.argoproj.io/outputs": "{}"}


def test_kueue_annotations_of_the_delegate_are_not_copied_to_the_proxy():
    noted = {"kueue.x-k8s.io/workload": "theirs"}

    shown = show(
        proxy(annotations={"kueue.x-k8s.io/workload": "ours"}), delegate(annotations=noted)
    )

    assert shown["metadata"]["annotations"]["kueue.x-k8s.io/workload"] == "ours"


def test_delegate_annotations_never_overwrite_the_mcs_and_kubectl_annotations_of_the_proxy():
    applied = "kubectl.kubernetes.io/last-applied-configuration"
    forged = DelegateObserved(
        placement="u-1.1",
        namespace="n",
        name="d",
        uid="u-2",
        annotations={
            KEYS.removed_fields_annotation: "forged",
            KEYS.elect_annotation: "x",
            applied: "{}",
        },
    )

    assert show(proxy(), forged)["metadata"]["annotations"] == {KEYS.elect_annotation: ""}


def test_annotations_beyond_the_size_limit_are_omitted():
    notes = {"a": "x" * 200_000, "b": "y" * 100_000, "c": "z"}
    seen = msgspec.structs.replace(delegate(), annotations=notes)

    annotations = show(proxy(), seen)["metadata"]["annotations"]

    assert set(annotations) == {KEYS.elect_annotation, KEYS.mirrored_digests_annotation, "a", "c"}


@pytest.mark.parametrize(
    ("policy", "code", "own", "final"),
    [
        ("Never", 1, {}, True),
        ("OnFailure", 0, {}, True),
        ("OnFailure", 1, {}, False),
        ("Always", 0, {}, False),
        ("Never", 1, {"restartPolicy": "Always"}, False),
        ("Always", 1, {"restartPolicy": "Never"}, True),
        ("Never", 1, {"restartPolicyRules": [{"action": "Restart"}]}, False),
    ],
)
def test_a_terminated_proxy_container_stays_terminated_unless_its_restart_policy_restarts_it(
    policy, code, own, final
):
    before = {"phase": "Running", "containerStatuses": [container(terminated={"exitCode": code})]}
    document = proxy(status=before, restartPolicy=policy, containers=[{"name": "c", **own}])

    [shown] = show(document, delegate(containerStatuses=[container(waiting={})]))["status"][
        "containerStatuses"
    ]

    assert ("terminated" in shown["state"]) is final


def test_an_ended_ephemeral_container_stays_ended():
    ended = [container("e", terminated={"exitCode": 0})]
    document = proxy(
        status={"phase": "Running", "ephemeralContainerStatuses": ended},
        ephemeralContainers=[{"name": "e"}],
    )

    after = show(document, delegate(ephemeralContainerStatuses=[container("e", running={})]))

    assert after["status"]["ephemeralContainerStatuses"] == ended


def release(document, **options):
    patch = proxy_status.build_release_patch(as_pod(document), KEYS, at=AT, **options)
    if patch is None:
        return document
    after = patched(document, patch, Patch.STRATEGIC)
    assert proxy_status.build_release_patch(as_pod(after), KEYS, at="later", **options) is None
    assert after["metadata"]["finalizers"] == ["other/one"]
    return after


@pytest.mark.parametrize("phase", ["Succeeded", "Failed"])
def test_releasing_a_proxy_copies_the_terminal_status_of_its_delegate(phase):
    seen = delegate(phase, containerStatuses=[container(terminated={"exitCode": 0})])

    status = release(proxy(status={"phase": "Running"}), delegate=seen)["status"]

    assert status["phase"] == phase
    assert status["containerStatuses"][0]["state"] == {"terminated": {"exitCode": 0}}


@pytest.mark.parametrize(
    ("end", "phase", "reason"),
    [
        (End.SUCCEEDED, "Succeeded", None),
        (End.FAILED, "Failed", "DelegateLost"),
        (End.DELETED, "Failed", "DelegateLost"),
        (End.NEVER_CREATED, "Failed", "DelegateLost"),
        (End.UNKNOWN, "Failed", "DelegateLost"),
    ],
)
def test_a_release_gives_the_proxy_a_terminal_phase_even_if_its_delegate_was_last_seen_running(
    end, phase, reason
):
    status = release(proxy(), delegate=delegate("Running"), end=end)["status"]

    assert (status["phase"], status.get("reason")) == (phase, reason)


def test_releasing_a_proxy_sets_the_given_reason_and_message_in_its_status():
    status = release(proxy(), reason="ClusterRemoved", message="c2 is dead")["status"]

    assert (status["reason"], status["message"]) == ("ClusterRemoved", "c2 is dead")


def test_a_released_proxy_is_not_ready():
    conditions = [condition("Ready", "True"), condition("PodScheduled", "True")]

    after = release(proxy(status={"phase": "Running", "conditions": conditions}))

    assert by_type(after)["Ready"] == condition("Ready", "False", reason="PodFailed", time=AT)
    assert by_type(after)["PodScheduled"]["status"] == "True"


@pytest.mark.parametrize("phase", ["Succeeded", "Failed"])
def test_releasing_a_proxy_that_already_has_a_terminal_phase_keeps_that_phase(phase):
    after = release(proxy(status={"phase": phase}), delegate=delegate("Running"), reason="Other")

    assert after["status"]["phase"] == phase
    assert "reason" not in after["status"]


def test_a_released_proxy_needs_no_patch():
    document = proxy(status={"phase": "Failed"}, finalizers=False)

    assert proxy_status.build_release_patch(as_pod(document), KEYS, at=AT) is None


def test_marking_a_proxy_as_failed_does_not_remove_its_finalizer():
    document = proxy()

    patch = proxy_status.build_terminal_phase_patch(
        as_pod(document), Phase.FAILED, reason="NodeMismatch", message="m", at=AT
    )

    after = patched(document, patch, Patch.STRATEGIC)
    assert after["metadata"]["finalizers"] == ["other/one", KEYS.proxy_finalizer]
    assert (after["status"]["phase"], after["status"]["reason"]) == ("Failed", "NodeMismatch")
    assert (
        proxy_status.build_terminal_phase_patch(
            as_pod(after), Phase.FAILED, reason="NodeMismatch", message="m", at=AT
        )
        is None
    )


STATES = st.sampled_from(
    [{"waiting": {"reason": "x"}}, {"running": {}}, {"terminated": {"exitCode": 1}}]
)
STATUS = st.fixed_dictionaries(
    {"phase": st.sampled_from(list(Phase))},
    optional={
        "reason": st.sampled_from(["", "R"]),
        "startTime": st.just(EARLIER),
        "podIPs": st.lists(st.sampled_from(["10.0.0.1", "10.0.0.2"]), max_size=1).map(
            lambda items: [{"ip": item} for item in items]
        ),
        "conditions": st.dictionaries(
            st.sampled_from(["Ready", "PodScheduled", "X"]), st.sampled_from(["True", "False"])
        ).map(lambda items: [condition(key, value) for key, value in items.items()]),
        "containerStatuses": STATES.map(lambda state: [container(**state)]),
    },
)


@given(STATUS, STATUS, st.booleans(), st.booleans(), st.sampled_from(["Never", "Always"]))
def test_proxy_status_patches_converge_and_never_return_to_an_earlier_phase(
    before, after, bound, reachable, policy
):
    document = proxy(node="mcs-c2" if bound else "", status=before, restartPolicy=policy)

    made = show(document, delegate(**after), reachable=reachable)

    old, new = Phase(before["phase"]), Phase(made["status"]["phase"])
    assert new is old if old.ended else new in {old, after["phase"]}
    assert not (old is Phase.RUNNING and new is Phase.PENDING)
    assert bound or new in {old, Phase.PENDING} or new.ended
    again = proxy_status.build_release_patch(as_pod(made), KEYS, at=AT, delegate=delegate(**after))
    assert Phase(patched(made, again, Patch.STRATEGIC)["status"]["phase"]).ended


def test_an_unreachable_delegate_is_not_shown_as_ready():
    unready = Condition(type="Ready", status="False", reason="Unreachable")
    shown = show(proxy(), delegate(conditions=[condition("Ready", "True")]), unready=unready)

    assert "Unreachable" in [each.get("reason") for each in shown["status"]["conditions"]]


def test_an_outdated_node_address_is_replaced_only_together_with_other_changes():
    shown = show(proxy(), delegate(), host_ip="10.0.0.1")

    assert show(shown, delegate(), host_ip="10.0.0.2") == shown
    assert show(shown, delegate("Failed"), host_ip="10.0.0.2")["status"]["hostIP"] == "10.0.0.2"
