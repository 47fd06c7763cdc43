"""A deferral replaces the reasons of all waiting pods of its equivalence class."""

from mcs.agent.feedback.deferrals import DeferralIndex
from mcs.events.decisions import GroupIncomplete, Insufficient, PodDeferred


def defer(index, uid, resource, key="", **fields):
    fields |= {"reasons": {"c1": Insufficient(resource=resource)}, "equivalence_class": key}
    return list(index.add(PodDeferred(uid=uid, source="c1", namespace="n", name=uid, **fields)))


def get_lacking(index):
    return {uid: index.get(uid).reasons["c1"].resource for uid in index.uids}


def test_only_changed_reasons_affect_the_other_pods_of_a_class():
    index = DeferralIndex()
    defer(index, "a", "cpu", "k")
    defer(index, "other", "cpu", "l")

    assert defer(index, "b", "cpu", "k") == ["b"]
    assert index.get("a") is index.get("b")
    assert defer(index, "c", "memory", "k") == ["a", "b", "c"]
    assert get_lacking(index) == {"a": "memory", "b": "memory", "c": "memory", "other": "cpu"}
    assert defer(index, "a", "memory", "k", group=GroupIncomplete(size=4)) == ["a", "b", "c"]


def test_a_pod_leaves_its_class_when_it_is_removed_or_deferred_with_another_value():
    index = DeferralIndex()
    for uid in "abcde":
        defer(index, uid, "cpu", "k")

    index.remove("a")
    defer(index, "b", "cpu", "l")
    defer(index, "c", "cpu")
    defer(index, "d", "pods")

    assert defer(index, "e", "memory", "k") == ["e"]
    assert get_lacking(index) == {"b": "cpu", "c": "cpu", "d": "pods", "e": "memory"}


def test_a_class_is_forgotten_with_its_last_pod():
    index = DeferralIndex()
    defer(index, "a", "cpu", "k")

    index.remove("a")

    assert vars(index) == vars(DeferralIndex())
