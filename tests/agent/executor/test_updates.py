"""Tests for propagating changes from a proxy to its delegate."""

import msgspec

from mcs.errors import Forbidden
from mcs.kubernetes.kinds import PODS
from tests.decisions.placements import DELEGATE, ID, updated
from tests.support.executor_target import Target, events, placed
from tests.support.members import KEYS, USER_POD, manifest
from tools.polling import eventually

GATE = "example.com/ready"
NEW_IMAGE = {"containers": [{"name": "main", "image": "busybox:2"}]}


def change(target, *, spec=None, status=None, **metadata):
    """Change the pod in the source, and append the matching decision to the log."""
    target.home.pod = USER_POD | {
        "metadata": USER_POD["metadata"] | metadata,
        "spec": USER_POD["spec"] | (spec or {}),
        **({"status": status} if status else {}),
    }
    target.decide(updated(target.home.digest))


def notes(pod):
    return {k: v for k, v in (pod.metadata.annotations or {}).items() if not KEYS.is_mcs_key(k)}


async def shows(target, **annotations):
    """Wait until the delegate is up to date and has exactly these annotations."""

    async def check():
        pod = await target.pod(DELEGATE)
        if pod is None or notes(pod) != annotations:
            return None
        return (
            pod
            if pod.metadata.annotations.get(KEYS.manifest_digest_annotation) == target.home.digest
            else None
        )

    return await eventually(check)


async def test_every_supported_kind_of_change_to_a_proxy_is_applied_to_its_delegate():
    async with Target().acting() as target:
        target.decide(placed())
        await eventually(lambda: target.pod(DELEGATE))
        gpu = {"key": "gpu", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 5}
        change(
            target,
            labels={"app": "b"},
            annotations={"note": "1"},
            spec={**NEW_IMAGE, "activeDeadlineSeconds": 60, "tolerations": [gpu]},
            status={"conditions": [{"type": GATE, "status": "True", "reason": "Told"}]},
        )

        pod = await shows(target, note="1")

    assert pod.metadata.labels["app"] == "b"
    assert [container.image for container in pod.spec.containers] == ["busybox:2"]
    assert pod.spec.active_deadline_seconds == 60
    assert ("gpu", 5) in [(each.key, each.toleration_seconds) for each in pod.spec.tolerations]
    gate = next(each for each in pod.status.conditions if each.type == GATE)
    assert (gate.status, gate.reason) == ("True", "Told")


async def test_fields_removed_from_the_proxy_are_removed_from_the_delegate():
    async with Target().acting() as target:
        gate = {"conditions": [{"type": GATE, "status": "True"}]}
        target.home.pod = USER_POD | {
            "metadata": {**USER_POD["metadata"], "labels": {"app": "b"}, "annotations": {"a": "1"}},
            "status": gate,
        }
        target.decide(placed(home=target.home))
        pod = await shows(target, a="1")
        assert GATE in [each.type for each in pod.status.conditions]
        change(target)

        pod = await shows(target)

    assert "app" not in pod.metadata.labels
    assert not pod.status.conditions


async def test_a_delegate_includes_changes_made_to_its_proxy_after_the_placement():
    async with Target().acting(opted_in=False) as target:
        target.decide(placed())
        change(target, annotations={"note": "1"})
        await target.opt_in()

        assert (await shows(target, note="1")).metadata.resource_version
        assert target.creates == 1


async def test_a_change_to_the_toleration_seconds_of_a_proxy_replaces_the_value_in_the_delegate():
    async with Target().acting() as target:
        target.decide(placed())
        await eventually(lambda: target.pod(DELEGATE))
        for number, seconds in enumerate((5, 60, None)):
            limit = {} if seconds is None else {"tolerationSeconds": seconds}
            gpu = {"key": "gpu", "operator": "Exists", "effect": "NoExecute", **limit}
            change(target, annotations={"note": str(number)}, spec={"tolerations": [gpu]})
            pod = await shows(target, note=str(number))
            limits = [each.toleration_seconds for each in pod.spec.tolerations if each.key == "gpu"]
            assert limits == [seconds]


async def test_updating_a_local_delegate_from_an_older_mcs_version_leaves_its_labels_unchanged():
    """Its labels have renamed keys, so that Services do not select the pod twice."""
    target, home = Target(), {"source": "c2"}
    made = msgspec.json.decode(manifest(source="c2"))
    made["metadata"]["name"] = DELEGATE
    own = {key: value for key, value in made["metadata"]["labels"].items() if KEYS.is_mcs_key(key)}
    made["metadata"]["labels"] = {**own, KEYS.key("app"): "a"}
    await target.opt_in()
    await target.cluster.create(PODS, made, namespace="default")
    target.log.decide(placed(**home), target="c2", source="c2")
    async with target.acting():
        target.home.pod = USER_POD | {
            "metadata": {
                **USER_POD["metadata"],
                "labels": {"app": "b"},
                "annotations": {"note": "1"},
            },
            "spec": USER_POD["spec"] | NEW_IMAGE,
        }
        change = msgspec.structs.replace(updated(target.home.digest), **home)
        target.log.decide(change, target="c2", source="c2")

        pod = await shows(target, note="1")

    assert pod.metadata.labels == {**own, KEYS.key("app"): "a"}
    assert [container.image for container in pod.spec.containers] == ["busybox:2"]


async def test_a_restarted_executor_does_not_reapply_an_update():
    target = Target()
    async with target.acting():
        target.decide(placed())
        change(target, annotations={"note": "1"})
        await shows(target, note="1")
    theirs = {"metadata": {"annotations": {"note": "the target's"}}}
    await target.cluster.patch(PODS, DELEGATE, theirs, namespace="default")

    again = Target(target.log, target.cluster)
    async with again.acting():
        change(again, annotations={"note": "1", "more": "2"})
        await shows(again, note="the target's", more="2")


async def test_a_restarted_executor_applies_the_updates_it_missed():
    target = Target()
    async with target.acting():
        target.decide(placed())
        await eventually(lambda: target.pod(DELEGATE))
    change(target, annotations={"note": "1"})

    again = Target(target.log, target.cluster)
    again.home.pod = target.home.pod
    async with again.acting():
        await shows(again, note="1")


async def test_a_rejected_change_to_a_delegate_does_not_block_other_changes_to_it():
    target = Target()

    def refuse(request):
        if request.verb == "patch" and "busybox:2" in str(request.body):
            raise Forbidden("images come from registry.example.com only")

    async with target.acting():
        target.cluster.validators.append(refuse)
        target.decide(placed())
        await eventually(lambda: target.pod(DELEGATE))
        change(target, annotations={"note": "1"}, spec=NEW_IMAGE)
        pod = await shows(target, note="1")
        event = await eventually(lambda: events(target))

    assert pod.spec.containers[0].image != "busybox:2"
    assert event.reason == "ChangeRefused"
    assert "images come from registry.example.com only" in event.message


async def test_a_delegate_update_is_retried_after_a_conflict():
    target = Target()
    async with target.acting():
        target.decide(placed())
        await eventually(lambda: ID in target.pods.delegates)
        changed = False

        async def interfere(request):
            nonlocal changed
            if request.verb == "patch" and not changed:
                changed = True
                theirs = {"metadata": {"annotations": {"theirs": "x"}}}
                await target.cluster.patch(PODS, DELEGATE, theirs, namespace="default")

        target.cluster.before = interfere
        change(target, annotations={"note": "1"})

        await shows(target, note="1", theirs="x")
