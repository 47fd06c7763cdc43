"""An agent reports the pods for which an autoscaler adds a node, or refuses to."""

import pytest

from mcs.agent.observer.scale_ups import MAX_LIST_S
from mcs.errors import Forbidden
from mcs.events.node_pools import NODE_PROVISION_TIMEOUT_S
from mcs.events.observations import DelegateObserved, NodeObserved, ProxyObserved
from mcs.kubernetes.kinds import EVENTS
from mcs.names import format_waiting_mark
from mcs.runtime.timestamps import format_metav1_time
from tests.support.clocks import turns
from tests.support.members import KEYS
from tests.support.observer_target import TO_C1, Target
from tools.polling import eventually

UNSCHEDULABLE = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
NOMINATED = ("karpenter", "Nominated", "Pod should schedule on: nodeclaim/burst-x7")
NO_POOL = ("karpenter", "FailedScheduling", "Failed to schedule pod, incompatible requirements")
TRIGGERED = ("cluster-autoscaler", "TriggeredScaleUp", "pod triggered scale-up")
NOT_TRIGGERED = ("cluster-autoscaler", "NotTriggerScaleUp", "pod didn't trigger scale-up")
AUTO_MODE = "eks-auto-mode/compute"


class AutoscaledTarget(Target):
    """A target in which the test plays the autoscalers."""

    async def pending_delegate(self):
        pod = await self.delegate("d", "u1")
        await self.status("d", conditions=[UNSCHEDULABLE])
        return pod

    async def ungated_proxy(self, *, was_local=False, annotations=None):
        pod = await self.pod("p", annotations={KEYS.elect_annotation: "", **(annotations or {})})
        await self.status("p", conditions=[UNSCHEDULABLE])
        marks = [f"{pod.metadata.uid}.1"] if was_local else []
        for mark in (*marks, format_waiting_mark(pod.metadata.uid)):
            await self.patch("p", {"annotations": {KEYS.placement_annotation: mark}})
        await turns()
        return pod

    async def is_proxy_awaiting_node(self):
        await self.settled()
        return self.published("proxy", ProxyObserved)[-1].awaits_node

    async def report(self, pod, event, *, age_s=0):
        component, reason, message = event
        time = format_metav1_time(self.clock.now() - age_s)
        manifest = {
            "metadata": {"generateName": "event-"},
            "involvedObject": {"kind": "Pod", "uid": pod.metadata.uid},
            "source": {"component": component},
            "reason": reason,
            "message": message,
            "firstTimestamp": time,
            "lastTimestamp": time,
        }
        await self.cluster.create(EVENTS, manifest, namespace="default")
        await turns()

    async def answers(self):
        """Return what each observation of the delegate says about its scale-up."""
        await self.settled()
        return [
            "accepted" if each.awaits_node else "refused" if each.refused else ""
            for each in self.published(TO_C1, DelegateObserved)
        ]


@pytest.mark.parametrize(
    ("events", "answer"),
    [
        ([NOMINATED], "accepted"),
        ([TRIGGERED], "accepted"),
        ([(AUTO_MODE, *NOMINATED[1:])], "accepted"),
        ([NO_POOL], "refused"),
        ([NOT_TRIGGERED], "refused"),
        ([(AUTO_MODE, *NO_POOL[1:])], "refused"),
        ([NO_POOL, NOMINATED], "accepted"),
        ([TRIGGERED, ("cluster-autoscaler", "FailedScaleUp", "out of quota")], "refused"),
        pytest.param([TRIGGERED, NO_POOL], "accepted", id="one of two autoscalers accepts"),
        pytest.param([("default-scheduler", *NO_POOL[1:])], "", id="kube-scheduler"),
        pytest.param([("karpenter in c3", *NOMINATED[1:])], "", id="copied from a target"),
        pytest.param([(*NOMINATED[:2], "Pod should schedule on: node/n1")], "", id="no machine"),
    ],
)
async def test_a_delegate_is_reported_with_the_answer_of_the_autoscalers(events, answer):
    async with AutoscaledTarget().running() as target:
        pod = await target.pending_delegate()
        for event in events:
            await target.report(pod, event)

        assert (await target.answers())[-1] == answer


async def test_a_refusal_remains_the_problem_of_a_delegate_for_as_long_as_it_is_pending():
    async with AutoscaledTarget().running() as target:
        await target.report(await target.pending_delegate(), NO_POOL)
        await target.clock.advance(2 * NODE_PROVISION_TIMEOUT_S)
        await target.settled()

    assert target.published(TO_C1, DelegateObserved)[-1].problem == NO_POOL[2]


async def test_an_acceptance_expires_after_15_minutes_even_if_karpenter_repeats_it():
    async with AutoscaledTarget().running() as target:
        pod = await target.pending_delegate()
        answers = []
        for _ in range(10):
            await target.report(pod, NOMINATED)
            await target.clock.advance(120)
            answers.append((await target.answers())[-1])

    assert answers == ["accepted"] * 7 + [""] * 3


@pytest.mark.parametrize(
    ("ages_s", "answer"),
    [
        ({TRIGGERED: 600}, "accepted"),
        ({TRIGGERED: 1000}, ""),
        ({TRIGGERED: 60, NOT_TRIGGERED: 600}, "accepted"),
        ({NOT_TRIGGERED: 60, TRIGGERED: 600}, "refused"),
    ],
)
async def test_the_first_report_of_a_restarted_agent_contains_the_earlier_answer(ages_s, answer):
    target = AutoscaledTarget()
    pod = await target.pending_delegate()
    for event, age_s in ages_s.items():
        await target.report(pod, event, age_s=age_s)

    async with target.running():
        assert set(await target.answers()) == {answer}


async def test_a_restart_does_not_extend_an_acceptance():
    target = AutoscaledTarget()
    await target.report(await target.pending_delegate(), TRIGGERED, age_s=600)
    async with target.running():
        await target.clock.advance(290)
        assert (await target.answers())[-1] == "accepted"
        await target.clock.advance(20)
        assert (await target.answers())[-1] == ""


@pytest.mark.parametrize("roles", [("source",), ("source", "target")])
async def test_an_ungated_proxy_awaits_a_node_until_a_refusal_or_for_15_minutes(roles):
    target = AutoscaledTarget(roles=roles)
    pod = await target.ungated_proxy()
    await target.report(pod, TRIGGERED, age_s=60)
    async with target.running():
        assert await target.is_proxy_awaiting_node(), "the acceptance precedes the agent's start"
        for event, awaits in (NOT_TRIGGERED, False), (TRIGGERED, True):
            await target.clock.advance(60)
            await target.report(pod, event)
            assert await target.is_proxy_awaiting_node() == awaits
        await target.clock.advance(NODE_PROVISION_TIMEOUT_S + 1)
        assert not await target.is_proxy_awaiting_node()


async def test_a_withdrawn_gang_member_does_not_await_a_node_that_it_could_not_use():
    target = AutoscaledTarget()
    gang = {KEYS.group_annotation: "train", KEYS.group_size_annotation: "2"}
    await target.report(await target.ungated_proxy(was_local=True, annotations=gang), TRIGGERED)
    async with target.running():
        assert not await target.is_proxy_awaiting_node()


@pytest.mark.parametrize("was_local", [False, True])
async def test_a_new_node_is_held_back_for_an_ungated_proxy(was_local):
    async with AutoscaledTarget().running() as target:
        await target.ungated_proxy(was_local=was_local)
        await target.node("new")
        await target.settled()

    assert not target.published("capacity", NodeObserved)


async def test_a_new_node_is_not_held_back_for_a_gated_proxy():
    async with AutoscaledTarget().running() as target:
        await target.proxy("p")
        await target.status("p", conditions=[UNSCHEDULABLE])
        await target.node("new")
        await target.settled()

    assert target.published("capacity", NodeObserved)


async def test_an_agent_starts_even_if_it_may_not_list_events():
    async def forbid_events(request):
        if request.kind.name == "Event":
            raise Forbidden("events is forbidden", code=403)

    target = Target()
    target.cluster.before = forbid_events
    async with target.running(complete=False):
        await eventually(target.nodes.synced.is_set)
        await target.clock.advance(MAX_LIST_S)
        await eventually(target.observer.complete.is_set)
