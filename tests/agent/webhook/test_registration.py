import asyncio
import json

import pytest

from mcs.admission.bypass import add_bypass
from mcs.admission.registration import (
    SECRET_PATHS_ANNOTATION,
    WEBHOOK,
    WebhookService,
    WebhookUrl,
    build_webhook_configuration,
    find_exposed_path_token,
    find_query_path_secret,
    find_webhook_path_secret,
    list_registered_webhook_paths,
)
from mcs.agent.webhook.registration import WebhookRegistration
from mcs.errors import Forbidden
from mcs.kubernetes.kinds import WEBHOOKS
from mcs.kubernetes.status.rollout import DEPLOYMENTS
from mcs.names import Keys
from mcs.testing.api_server.cluster import MemoryCluster


class StillClock:
    def now(self):
        return 1_800_000_000.0

    def monotonic(self):
        return 0.0

    async def sleep(self, seconds):
        assert seconds <= 1.0


def registration(at, **options):
    return WebhookRegistration(at, Keys(), StillClock(), at=WebhookUrl("https://a"), **options)


async def registered(at):
    return await at.read(WEBHOOKS, WEBHOOK)


def cluster():
    return MemoryCluster("c1", StillClock())


async def test_a_missing_webhook_configuration_is_created():
    at = cluster()
    made = registration(at)
    assert made.get_unready_reason()

    await made.ensure_webhook(b"PEM")

    hook, *_ = (await registered(at))["webhooks"]
    assert (
        hook["clientConfig"]["url"]
        == f"https://a/mutate/{find_webhook_path_secret(await registered(at))}"
    )
    assert not made.get_unready_reason()


async def test_a_correct_webhook_configuration_is_not_written_again():
    at = cluster()
    await registration(at).ensure_webhook(b"PEM")
    writes = []

    async def note(request):
        if request.verb not in {"get", "read"}:
            writes.append(request)

    at.before = note
    await registration(at).ensure_webhook(b"PEM")

    assert writes == []


async def test_the_webhook_configuration_is_updated_after_drift_or_a_ca_change():
    at = cluster()
    await registration(at).ensure_webhook(b"PEM")
    before = await at.read(WEBHOOKS, WEBHOOK)
    await at.patch(WEBHOOKS, WEBHOOK, {"webhooks": [], "metadata": {"labels": {"mine": "x"}}})

    await registration(at).ensure_webhook(b"PEM")

    after = await at.read(WEBHOOKS, WEBHOOK)
    text = json.dumps(after["webhooks"])
    for find_secret in (find_webhook_path_secret, find_exposed_path_token, find_query_path_secret):
        new, old = map(find_secret, (after, before))
        assert new != old
        text = text.replace(new, old)
    assert json.loads(text) == before["webhooks"]
    assert after["metadata"]["labels"] == {"mine": "x"}
    await registration(at).ensure_webhook(b"NEW")
    hook, *_ = (await at.read(WEBHOOKS, WEBHOOK))["webhooks"]
    assert hook["clientConfig"]["caBundle"] == "TkVX"


async def test_two_agent_replicas_can_register_the_webhooks_at_the_same_time():
    at = cluster()

    async def overtake(request):
        if request.verb == "create" and at.before:
            at.before = None
            await registration(at).ensure_webhook(b"OTHER")

    at.before = overtake
    await registration(at).ensure_webhook(b"PEM")

    hook, *_ = (await at.read(WEBHOOKS, WEBHOOK))["webhooks"]
    assert hook["clientConfig"]["caBundle"] == "UEVN"


async def test_the_error_for_a_forbidden_webhook_registration_suggests_mcs_manifests_agent():
    at = cluster()

    async def refuse(request):
        if request.verb == "create":
            raise Forbidden("no", code=403)

    at.before = refuse

    with pytest.raises(Forbidden, match="mcs install"):
        await registration(at).ensure_webhook(b"PEM")


async def test_a_read_only_agent_checks_that_the_webhook_configuration_trusts_its_certificate():
    at = cluster()
    checked = registration(at, writes=False)

    with pytest.raises(Forbidden, match="is missing"):
        await checked.ensure_webhook(b"PEM")
    await registration(at).ensure_webhook(b"OTHER")
    with pytest.raises(Forbidden, match="does not trust"):
        await checked.ensure_webhook(b"PEM")
    assert checked.get_unready_reason()

    await checked.ensure_webhook(b"OTHER")

    assert not checked.get_unready_reason()


async def reset(at):
    """Remove the path suffix, as `kubectl apply` and `helm upgrade` do."""
    hooks = (await registered(at))["webhooks"]
    for hook in hooks:
        url = hook["clientConfig"]["url"]
        hook["clientConfig"]["url"] = url.rpartition("/")[0]
    await at.patch(WEBHOOKS, WEBHOOK, {"webhooks": hooks})


async def test_webhooks_are_served_only_on_unguessable_paths():
    at = cluster()
    served = registration(at)
    await served.ensure_webhook(b"PEM")

    paths = list_registered_webhook_paths(await registered(at))

    assert {path.rpartition("/")[0] for path in paths} == {
        *("/mutate", "/children", "/elect-jobs", "/elect-all"),
        *("/workloads", "/hints", "/evict", "/results", "/queries"),
    }
    assert len(find_webhook_path_secret(await registered(at))) == 32
    assert all([await served.is_registered(path) for path in paths])
    for guessed in ("/mutate", "/evict", "/evict/", "/evict/0", ""):
        assert not await served.is_registered(guessed)


async def test_all_agent_replicas_use_the_same_webhook_url_suffix_even_after_a_restart():
    at = cluster()
    await registration(at).ensure_webhook(b"PEM")
    paths = list_registered_webhook_paths(await registered(at))

    for each in (registration(at), registration(at, writes=False)):
        assert all([await each.is_registered(path) for path in paths])
        await each.ensure_webhook(b"PEM")
        assert list_registered_webhook_paths(await registered(at)) == paths


async def test_a_reapplied_webhook_configuration_works_at_once_and_then_gets_a_new_url_suffix():
    at = cluster()
    agent, keeper = registration(at, writes=False), registration(at)
    await keeper.ensure_webhook(b"PEM")
    old = list_registered_webhook_paths(await registered(at))
    await agent.ensure_webhook(b"PEM")

    await reset(at)

    assert await agent.is_registered("/evict")
    await keeper.ensure_webhook(b"PEM")
    new = list_registered_webhook_paths(await registered(at))
    assert not new & (old | {"/evict"})
    assert all([await agent.is_registered(path) for path in new])
    await agent.ensure_webhook(b"PEM")
    assert not await agent.is_registered("/evict")


@pytest.mark.parametrize(
    "path", ["", "/queries", "/queries/", "/queries/short", "/queries/{shared}"]
)
async def test_queries_are_served_only_on_a_path_with_a_long_secret_of_its_own(path):
    at = cluster()
    await registration(at).ensure_webhook(b"PEM")
    configuration = await registered(at)
    path = path.format(shared=find_webhook_path_secret(configuration))
    configuration["webhooks"][-1]["clientConfig"]["url"] = f"https://a{path}"
    await at.patch(WEBHOOKS, WEBHOOK, {"webhooks": configuration["webhooks"]})

    assert not await registration(at, writes=False).is_registered(path)

    await registration(at).ensure_webhook(b"PEM")
    repaired = await registered(at)
    secret = find_query_path_secret(repaired)
    assert await registration(at, writes=False).is_registered(f"/queries/{secret}")
    assert find_webhook_path_secret(repaired) == find_webhook_path_secret(configuration)


@pytest.mark.parametrize("secret", ["", "5" * 32])
async def test_with_cert_manager_an_agent_is_ready_with_or_without_a_path_for_queries(secret):
    at, service = cluster(), WebhookService(namespace="mcs-system", name="mcs-agent")
    manifest = build_webhook_configuration(service, b"PEM", Keys(), query_secret=secret)
    await at.create(WEBHOOKS, manifest)
    agent = WebhookRegistration(at, Keys(), StillClock(), at=service, writes=False)

    await agent.ensure_webhook(b"PEM")

    assert await agent.is_registered("/mutate")
    assert not await agent.is_registered("/queries")
    assert await agent.is_registered(f"/queries/{secret}") is bool(secret)


async def test_concurrent_requests_for_unknown_paths_share_one_read_of_the_webhook_configuration():
    at = cluster()
    served, reads = registration(at), []
    await served.ensure_webhook(b"PEM")

    async def note(request):
        reads.append(request)
        served._clock.now_s = 1.0

    class Clock(StillClock):
        now_s = 0.0

        def monotonic(self):
            return self.now_s

    served._clock = Clock()
    at.before = note
    found = await asyncio.gather(*(served.is_registered(f"/evict/{n}") for n in range(50)))

    assert not any(found)
    assert len(reads) <= 2


def deployment(*, ready=2, annotations=None):
    return {
        "metadata": {"name": "mcs-agent"},
        "spec": {"replicas": 2, "template": {"metadata": {"annotations": annotations or {}}}},
        "status": {"replicas": 2, "updatedReplicas": 2, "readyReplicas": ready},
    }


@pytest.mark.parametrize(
    ("agents", "has_word"),
    [
        (deployment(), False),
        (deployment(ready=1, annotations=SECRET_PATHS_ANNOTATION), False),
        (deployment(annotations=SECRET_PATHS_ANNOTATION), True),
    ],
    ids=["older agents", "some older agents", "all new"],
)
async def test_webhook_urls_get_a_random_suffix_only_after_all_agents_are_upgraded(
    agents, has_word
):
    at = cluster()
    status = {"status": agents["status"]}
    await at.create(DEPLOYMENTS, agents, namespace="default")
    await at.patch(DEPLOYMENTS, "mcs-agent", status, namespace="default", subresource="status")

    await registration(at, agents=("default", "mcs-agent")).ensure_webhook(b"PEM")

    assert bool(find_webhook_path_secret(await registered(at))) is has_word


async def test_the_exclusions_that_aks_adds_are_accepted_and_aks_is_asked_to_stop():
    # https://github.com/Azure/AKS/issues/4002
    added = [
        {"key": "control-plane", "operator": "NotIn", "values": ["true"]},
        {"key": "kubernetes.azure.com/managedby", "operator": "NotIn", "values": ["aks"]},
    ]
    at = cluster()
    await registration(at).ensure_webhook(b"PEM")
    hooks = json.loads(json.dumps((await registered(at))["webhooks"]))
    for hook in hooks:
        hook["namespaceSelector"].setdefault("matchExpressions", []).extend(added)
    await at.patch(WEBHOOKS, WEBHOOK, {"webhooks": hooks, "metadata": {"annotations": None}})
    agent = registration(at, writes=False)

    await agent.ensure_webhook(b"PEM")
    await registration(at).ensure_webhook(b"PEM")

    stored = await registered(at)
    assert not agent.get_unready_reason()
    assert stored["webhooks"] == hooks
    assert stored["metadata"]["annotations"] == {"admissions.enforcer/disabled": "true"}


async def test_an_upgrade_leaves_the_leaked_token_only_on_mandatory_webhooks_without_a_gap():
    at, leaked = cluster(), "5" * 32
    old = build_webhook_configuration(
        WebhookUrl("https://a"), b"PEM", Keys(), word=leaked, exposed_token=leaked
    )
    await at.create(WEBHOOKS, old)
    agent = registration(at, writes=False)
    await agent.ensure_webhook(b"PEM")

    await registration(at).ensure_webhook(b"PEM")

    new = await registered(at)
    for hook in new["webhooks"]:
        assert (leaked in hook["clientConfig"]["url"]) is (hook["failurePolicy"] == "Fail")
    for path in (*list_registered_webhook_paths(new), *list_registered_webhook_paths(old)):
        assert await agent.is_registered(path)
    await agent.ensure_webhook(b"PEM")
    assert not await agent.is_registered(f"/evict/{leaked}")
    assert agent.is_exposed(f"/mutate/{leaked}")


async def test_queries_get_a_new_secret_after_their_webhook_was_made_mandatory():
    at = cluster()
    await registration(at).ensure_webhook(b"PEM")
    configuration = await registered(at)
    leaked = find_query_path_secret(configuration)
    configuration["webhooks"][-1]["failurePolicy"] = "Fail"
    await at.patch(WEBHOOKS, WEBHOOK, {"webhooks": configuration["webhooks"]})

    assert not await registration(at, writes=False).is_registered(f"/queries/{leaked}")
    await registration(at).ensure_webhook(b"PEM")
    assert leaked not in json.dumps(await registered(at))


async def test_a_repair_keeps_the_webhooks_switched_off():
    at = cluster()
    await registration(at, home="c1").ensure_webhook(b"PEM")
    await at.patch(WEBHOOKS, WEBHOOK, add_bypass(await registered(at)))

    await registration(at, home="c1").ensure_webhook(b"NEW")
    await registration(at, home="c1", writes=False).ensure_webhook(b"NEW")

    assert await registered(at) == add_bypass(await registered(at))
