"""Tests for debug containers, resizes and probe outputs, with a source and a target agent."""

import json

import pytest

from mcs.errors import Forbidden
from mcs.kubernetes.kinds import EVENTS, PODS, SECRETS
from mcs.kubernetes.objects.copies import make_copy_name
from mcs.ports import Stream
from tests.agent.changing_federation import Changing
from tests.support.agent_federation import DELEGATE
from tests.support.members import settled
from tools.polling import eventually

DEBUG = "ephemeralcontainers"
RBAC_DENIAL = (
    'pods "p" is forbidden: User "system:serviceaccount:ops:agent" cannot patch resource '
    '"pods/{}" in API group "" in the namespace "default"'
)


class Clusters(Changing):
    async def debug(self, name, **fields):
        container = {"name": name, "image": "busybox", **fields}
        await self.edit(
            self.source, {"spec": {"ephemeralContainers": [container]}}, subresource=DEBUG
        )

    async def resize(self, cpu):
        container = {"name": "main", "resources": {"requests": {"cpu": cpu}}}
        await self.edit(self.source, {"spec": {"containers": [container]}}, subresource="resize")

    def refuse(self, subresource, message):
        def validate(request):
            if request.subresource == subresource:
                raise Forbidden(message)

        self.target.validators.append(validate)

    async def debug_containers(self):
        """Return the ephemeral containers of the delegate, by name."""
        pod = await self.target.read(PODS, DELEGATE, namespace="default")
        return {each["name"]: each for each in pod["spec"].get("ephemeralContainers", ())}

    async def has_debug_container(self, name):
        found = await eventually(self.debug_containers, accept=lambda found: name in found)
        return found[name]

    async def has_cpu(self, cpu):
        await eventually(
            self.delegate,
            accept=lambda pod: pod.spec.containers[0].resources.requests["cpu"] == cpu,
        )

    async def pending_resize(self):
        conditions = (await self.proxy()).status.conditions
        return next((each for each in conditions if each.type == "PodResizePending"), None)

    async def debug_statuses(self):
        return json.loads(bytes((await self.proxy()).status.ephemeral_container_statuses))

    def log_contains(self, text):
        messages = self.broker.streams[Stream.OBSERVATIONS].messages
        return any(text.encode() in message.data for message in messages)


def from_secret(name):
    return [{"secretRef": {"name": name}}]


async def test_each_debug_container_is_added_to_the_delegate_after_its_secrets_are_copied():
    async with Clusters().running() as world:
        await world.runs()
        for name in "first", "second":
            secret = {"metadata": {"name": name}, "data": {"key": "dmFsdWU="}}
            await world.source.create(SECRETS, secret, namespace="default")
            await world.debug(name, envFrom=from_secret(name))

            container = await world.has_debug_container(name)

            assert container["envFrom"] == from_secret(make_copy_name("c1", name))
            assert await world.target.get(SECRETS, make_copy_name("c1", name), namespace="default")
        await world.kill("c2")
        world.start("c2")
        await world.annotate(world.source, note="1")
        await world.both_show(note="1")
        await settled()

        assert len((await world.target.list(SECRETS, namespace="default")).items) == 2
        assert world.log_contains(DEBUG)


async def test_a_debug_container_with_a_missing_secret_is_added_as_in_a_plain_pod():
    async with Clusters().running() as world:
        await world.runs()
        await world.debug("first", envFrom=from_secret("missing"))

        await world.has_debug_container("first")


async def test_a_refused_debug_container_shows_the_remedy_and_never_starts_later():
    async with Clusters().running() as world:
        await world.runs()
        world.refuse(DEBUG, RBAC_DENIAL.format(DEBUG))
        await world.debug("first")

        [status] = await eventually(world.debug_statuses)
        world.target.validators.clear()
        await world.debug("second")
        await world.has_debug_container("second")

        assert status["state"]["waiting"]["reason"] == "ChangeRefused"
        assert "mcs-agent-exec --serviceaccount ops:agent" in status["state"]["waiting"]["message"]
        assert set(await world.debug_containers()) == {"second"}


async def test_a_resize_reaches_the_delegate_and_the_requests_in_the_log():
    async with Clusters().running() as world:
        await world.runs()
        await world.resize("700m")

        await world.has_cpu("700m")
        await eventually(lambda: world.log_contains('"node":"n1","requests":{"cpu":700}'))


async def test_other_changes_to_a_proxy_do_not_undo_a_resize_in_the_target():
    async with Clusters().running() as world:
        await world.runs()
        theirs = {"name": "main", "resources": {"requests": {"cpu": "250m"}}}
        await world.edit(world.target, {"spec": {"containers": [theirs]}}, subresource="resize")
        await world.annotate(world.source, note="1")
        await world.both_show(note="1")

        await world.has_cpu("250m")


@pytest.mark.parametrize(
    ("error", "message"),
    [
        ("exceeded quota: team", "cluster c2 refused this change: exceeded quota: team"),
        (RBAC_DENIAL.format("resize"), "apply the manifests of the current mcs version"),
    ],
)
async def test_a_refused_resize_is_infeasible_until_the_user_takes_it_back(error, message):
    async with Clusters().running() as world:
        await world.runs()
        world.refuse("resize", error)
        await world.resize("700m")

        condition = await eventually(world.pending_resize)
        await world.annotate(world.source, note="1")
        await world.both_show(note="1")
        await settled()

        assert condition.reason == "Infeasible"
        assert message in condition.message
        assert await world.pending_resize()
        await world.resize("200m")
        await eventually(world.pending_resize, accept=lambda found: found is None)


@pytest.mark.parametrize(
    ("reason", "message"),
    [
        ("Unhealthy", "Readiness probe failed: password hunter2 is wrong"),
        ("Unhealthy", "(combined from similar events): Liveness probe failed: hunter2"),
        ("ProbeWarning", "Liveness probe warning: Probe terminated redirects, body: hunter2"),
        ("FailedPreStopHook", 'Exec lifecycle hook failed - error: exit 1, message: "hunter2"'),
    ],
)
async def test_the_output_of_a_probe_or_hook_reaches_the_proxy_but_not_the_log_i10(reason, message):
    async with Clusters().running() as world:
        await world.runs()
        event = {
            "metadata": {"name": "failed"},
            "involvedObject": {"kind": "Pod", "uid": (await world.delegate()).metadata.uid},
        } | {"reason": reason, "type": "Warning", "message": message}
        await world.target.create(EVENTS, event, namespace="default")

        async def shown():
            events = (await world.source.list(EVENTS)).items
            return [each.message for each in events if each.reason == reason]

        assert await eventually(shown) == [message]
        assert world.log_contains(reason)
        assert not world.log_contains("hunter2")


async def test_the_output_of_a_post_start_hook_becomes_an_event_outside_the_log_i10():
    message = 'Exec lifecycle hook ([login hunter2]) failed - error: exit 1, message: "hunter3"'
    async with Clusters().running() as world:
        await world.runs()
        await world.kill("kubelet")
        state = {"waiting": {"reason": "PostStartHookError", "message": message}}
        status = {"containerStatuses": [{"name": "main", "state": state}]}
        await world.edit(world.target, {"status": status}, subresource="status")

        await eventually(
            lambda: world.source.list(EVENTS),
            accept=lambda events: message in [each.message for each in events.items],
        )
        await eventually(lambda: world.log_contains("PostStartHookError"))
        assert not world.log_contains("hunter")
