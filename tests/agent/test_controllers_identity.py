"""A remote pod keeps its identity: tests with an in-memory scheduler, two agents and a kubelet.

c1 is the source, and c2 is the target.
"""

import asyncio
import base64
import json

import msgspec
import pytest

from mcs.agent.identity.messages import TOKENS_TOPIC, response_decoder
from mcs.errors import Forbidden
from mcs.kubernetes.kinds import (
    PODS,
    SERVICE_ACCOUNTS,
)
from mcs.names import OPEN_NAMESPACE
from mcs.runtime.informers.informer import Informer
from tests.support.agent_federation import DELEGATE
from tests.support.lending_federation import running
from tests.support.members import KEYS
from tools.polling import eventually


def read_claims(token):
    return json.loads(base64.urlsafe_b64decode(token.split(b".")[1] + b"=="))


async def test_a_delegate_gets_a_token_that_is_bound_to_its_proxy_and_ends_with_it():
    async with running() as world:
        proxy = await world.create_pod()
        token = await world.wait_for_token()
        [secret], delegate = await world.read_secrets(), await world.delegate()

        claims = read_claims(token)
        assert claims["sub"] == "system:serviceaccount:default:runner"
        assert claims["kubernetes.io"]["pod"]["uid"] == proxy.metadata.uid
        assert claims["exp"] - claims["iat"] == 3600
        assert base64.b64decode(secret.data["ca.crt"]) == b"CA of c1"
        assert [owner.uid for owner in secret.metadata.owner_references] == [delegate.metadata.uid]

        await world.source.delete(PODS, "a", namespace="default")
        await world.both_gone()

        async def is_secret_gone():
            return not await world.read_secrets()

        await eventually(is_secret_gone)


@pytest.mark.parametrize("replaced", ["c1", "c2"])
async def test_tokens_are_renewed_after_a_change_of_leader(replaced):
    async with running(renewal_s=0.2) as world:
        await world.create_pod()
        await world.wait_for_token()
        await world.kill(replaced)
        await asyncio.sleep(0.05)
        last = await world.wait_for_token()

        world.start(replaced)

        renewed = await world.wait_for_token(other_than=last)
        await world.wait_for_token(other_than=renewed)


async def test_withdrawn_consent_stops_renewals_until_it_is_given_again():
    async with running(renewal_s=0.1) as world:
        await world.create_pod()
        await world.shows("Running")

        await world.lend(None)

        assert "does not lend ServiceAccount default/runner to c2" in await world.wait_for_event(
            "TokensNotRenewed"
        )
        last = await world.wait_for_token()
        await asyncio.sleep(0.7)
        assert await world.wait_for_token() == last
        await world.lend()
        await world.wait_for_token(other_than=last)


async def test_a_target_that_never_ends_a_deleted_pod_stops_getting_its_tokens(monkeypatch):
    async with running() as world:
        uid = (await world.create_pod()).metadata.uid
        await world.shows("Running")
        await world.kill("c2")
        await world.source.delete(PODS, "a", namespace="default", grace_s=30)
        context, deleted_s = world.contexts["c1"], world.clock.now()
        await eventually(lambda: context.pods.proxies[uid].metadata.deletion_timestamp)

        async def request_files(after_s):
            with monkeypatch.context() as patch:
                patch.setattr(type(world.clock), "now", lambda _: deleted_s + after_s)
                handle = context.sealed._handlers[TOKENS_TOPIC]
                response = await handle("c2", msgspec.msgpack.encode([uid]))
            return response_decoder.decode(response)[0].files

        assert await request_files(80)
        assert not await request_files(100)


async def test_no_delegate_is_created_while_the_source_cannot_issue_its_token():
    async with running() as world:
        refusals = []

        def refuse(request):
            if request.subresource == "token":
                refusals.append(request)
                raise Forbidden("no tokens today", code=403)

        world.source.validators.append(refuse)
        await world.create_pod()

        async def was_refused_twice():
            return len(refusals) > 1

        await eventually(was_refused_twice)
        assert await world.delegate() is None
        world.source.validators.remove(refuse)
        await world.shows("Running")


async def test_a_token_with_an_extended_lifetime_never_leaves_the_source():
    async with running() as world:
        create = world.source._registry.issue_token

        def extend(request, body):
            return create(request, {**body, "spec": {"expirationSeconds": 365 * 86_400}})

        world.source._registry.issue_token = extend
        await world.create_pod()

        async def is_rejected():
            return b"does not expire within an hour" in world.read_log()

        await eventually(is_rejected)
        assert not await world.read_secrets()


async def test_a_label_that_is_set_just_before_the_pod_counts_even_if_its_watch_lags(monkeypatch):
    update = Informer.update

    def update_late(informer, item):
        if item.metadata.name == "runner" and item.metadata.labels:
            asyncio.get_running_loop().call_later(0.3, update, informer, item)
        else:
            update(informer, item)

    async with running() as world:
        # The target has an account too, so the pod would start there with the wrong identity.
        account = {"metadata": {"name": "runner", "labels": OPEN_NAMESPACE}}
        await world.target.create(SERVICE_ACCOUNTS, account, namespace="default")
        await world.lend(None)

        async def are_agents_ready():
            return world.read_log().count(b'"relay":true') > 4

        await eventually(are_agents_ready)
        monkeypatch.setattr(Informer, "update", update_late)

        await world.lend()
        await world.create_pod()

        await world.shows("Running")
        assert KEYS.tokens_annotation in (await world.delegate()).metadata.annotations


@pytest.mark.parametrize("has_role", [False, True])
async def test_a_pod_without_its_identity_gets_the_targets_cloud_role_or_a_warning(has_role):
    async def add_role(_pod, _namespace):
        role = [{"name": "AWS_ROLE_ARN", "value": "role of c1"}]
        written = [{"manager": "kubectl", "fieldsV1": {"f:spec": {"f:serviceAccountName": {}}}}]
        return [
            {"op": "add", "path": "/spec/containers/0/env", "value": role},
            {"op": "add", "path": "/metadata/managedFields", "value": written},
        ]

    async with running() as world:
        world.source.mutators.append(add_role)
        annotations = {"eks.amazonaws.com/role-arn": "role of c2"} if has_role else {}
        account = {"name": "runner", "labels": OPEN_NAMESPACE, "annotations": annotations}
        await world.target.create(SERVICE_ACCOUNTS, {"metadata": account}, namespace="default")

        await world.create_pod({KEYS.identity_annotation: "target"})

        await world.shows("Running")
        delegate = await world.target.read(PODS, DELEGATE, namespace="default")
        assert ("role of c1" in json.dumps(delegate)) is not has_role
        if not has_role:
            warning = await world.wait_for_event("CloudRoleOfSource")
            assert warning.count("AWS_ROLE_ARN comes from cluster c1") == 1
