"""Tests for copying ConfigMaps and Secrets between two in-memory clusters."""

import asyncio
import base64

import pytest

from mcs.agent.copies import copy_controller
from mcs.errors import Busy, Forbidden
from mcs.kubernetes.kinds import PODS
from mcs.kubernetes.objects.copies import COPY_KINDS_BY_NAME, make_copy_name
from mcs.kubernetes.objects.dependencies import CLAIM_TEMPLATE
from tests.support.copying_clusters import CONFIG, SECRET, Pair, Source, env, sealed
from tests.support.executor_target import Target
from tests.support.members import KEYS, USER_POD
from tools.polling import eventually

HIDDEN = base64.b64encode(b"what nobody else may see").decode()


@pytest.mark.parametrize(
    ("kind", "fields"),
    [
        (CONFIG, {"data": {"a": "1"}, "binaryData": {"b": HIDDEN}}),
        (CONFIG, {}),
        (SECRET, {"data": {"password": HIDDEN}, "type": "Opaque", "immutable": True}),
        (SECRET, {"data": {".dockerconfigjson": HIDDEN}, "type": "kubernetes.io/dockerconfigjson"}),
        (SECRET, {"data": {"large": "QUJD" * 350_000}, "type": "Opaque"}),
    ],
    ids=["ConfigMap", "empty", "immutable", "registry", "1 MiB"],
)
async def test_a_delegate_starts_with_copies_of_the_objects_it_references(kind, fields):
    async with Pair().running() as pair:
        await pair.source.put(kind, **fields)
        placed = await pair.source.place(env(kind, "app"))

        pod = await eventually(lambda: pair.target.pod(placed.delegate))

        assert await pair.copy(kind) == fields
        whole = await pair.target.cluster.read(PODS, pod.metadata.name, namespace="default")
        (reference,) = whole["spec"]["containers"][0]["envFrom"][0].values()
        assert reference == {"name": make_copy_name("c1", "app")}


@pytest.mark.parametrize("notes", [{}, {KEYS.clustername_annotation: "c2"}])
async def test_a_resource_claim_template_is_copied_to_the_target(notes):
    devices = {"requests": [{"name": "gpu", "exactly": {"deviceClassName": "gpu"}}]}
    template = {"spec": {"metadata": {"labels": {"a": "b"}}, "spec": {"devices": devices}}}
    claim = {"name": "gpu", "resourceClaimTemplateName": "app"}
    async with Pair().running() as pair:
        await pair.source.put(CLAIM_TEMPLATE, **template)
        spec = {**USER_POD["spec"], "resourceClaims": [claim]}
        placed = await pair.source.place(spec, notes=notes)

        pod = await eventually(lambda: pair.target.pod(placed.delegate))

        assert await pair.copy(CLAIM_TEMPLATE) == template
        whole = await pair.target.cluster.read(PODS, pod.metadata.name, namespace="default")
        copied = {**claim, "resourceClaimTemplateName": make_copy_name("c1", "app")}
        assert whole["spec"]["resourceClaims"] == [copied]


async def test_copies_are_updated_and_deleted_with_their_originals():
    async with Pair().running() as pair:
        await pair.source.put(CONFIG, data={"a": "1", "b": "1"})
        await pair.source.place(env(CONFIG, "app"))
        await eventually(lambda: pair.copy(CONFIG))

        await pair.source.change(CONFIG, data={"a": "2", "b": None})
        await eventually(lambda: _equals(pair.copy(CONFIG), {"data": {"a": "2"}}))

        await pair.source.remove(CONFIG)
        await eventually(lambda: _equals(pair.copy(CONFIG), None))

        await pair.source.put(CONFIG, data={"a": "3"}, immutable=True)
        await eventually(
            lambda: _equals(pair.copy(CONFIG), {"data": {"a": "3"}, "immutable": True})
        )

        await pair.source.remove(CONFIG)
        await pair.source.put(CONFIG, data={"a": "4"}, immutable=True)
        await eventually(
            lambda: _equals(pair.copy(CONFIG), {"data": {"a": "4"}, "immutable": True})
        )


async def test_a_new_delegate_never_starts_with_a_stale_copy():
    pair = Pair()
    seen = []

    async def see(request):
        if request.verb == "create" and request.kind is PODS:
            seen.append(await pair.copy(CONFIG))

    async with pair.running():
        await pair.source.put(CONFIG, data={"a": "0"})
        pair.target.cluster.before = see
        for number in range(20):
            await pair.source.change(CONFIG, data={"a": str(number)})
            placed = await pair.source.place(env(CONFIG, "app"), name=f"p{number}")
            await eventually(lambda placed=placed: pair.target.pod(placed.delegate))

    assert seen == [{"data": {"a": str(number)}} for number in range(20)]


async def test_deleted_and_changed_copies_are_repaired():
    async with Pair().running() as pair:
        await pair.source.put(SECRET, data={"a": HIDDEN})
        await pair.source.place(env(SECRET, "app"))
        original = await eventually(lambda: pair.copy(SECRET))
        name, kind = make_copy_name("c1", "app"), COPY_KINDS_BY_NAME[SECRET]

        await pair.target.cluster.patch(kind, name, {"data": {"a": "AAAA"}}, namespace="default")
        await eventually(lambda: _equals(pair.copy(SECRET), original))

        await pair.target.cluster.delete(kind, name, namespace="default")
        await eventually(lambda: _equals(pair.copy(SECRET), original))


async def test_copies_are_deleted_after_the_last_delegate_that_uses_them_is_gone():
    async with Pair().running() as pair:
        await pair.target.cluster.create(
            COPY_KINDS_BY_NAME[CONFIG], {"metadata": {"name": "app"}}, namespace="default"
        )
        for kind in (CONFIG, SECRET):
            await pair.source.put(kind)
        both = env(CONFIG, "app")
        both["volumes"] = [{"name": "v", "secret": {"secretName": "app"}}]
        first = await pair.source.place(both)
        second = await pair.source.place(env(SECRET, "app"), name="b")
        for placed in (first, second):
            await eventually(lambda placed=placed: pair.target.pod(placed.delegate))

        await pair.withdraw(first)
        await eventually(lambda: _equals(pair.copy(CONFIG), None))
        await asyncio.sleep(0.2)
        assert await pair.copy(SECRET)

        await pair.withdraw(second)
        await eventually(lambda: _equals(pair.copies(), {"app"}))


async def test_copies_are_kept_while_a_delegates_annotation_is_unparsable(caplog):
    async with Pair().running() as pair:
        await pair.source.put(CONFIG, data={"a": "1"})
        first = await pair.source.place(env(CONFIG, "app"))
        pod = await eventually(lambda: pair.target.pod(first.delegate))
        newer = await pair.target.cluster.read(PODS, pod.metadata.name, namespace="default")
        metadata = newer["metadata"] | {"name": "newer"}
        metadata["labels"] = metadata["labels"] | {KEYS.proxy_uid_label: "u-newer"}
        metadata["annotations"] = metadata["annotations"] | {
            KEYS.copies_annotation: '{"of": "tomorrow"}'
        }
        await pair.target.cluster.create(PODS, newer | {"metadata": metadata}, namespace="default")
        await eventually(lambda: "of pod default/newer: keeping" in caplog.text)

        await pair.withdraw(first)
        await asyncio.sleep(0.2)
        assert await pair.copy(CONFIG)

        await pair.target.cluster.delete(PODS, "newer", namespace="default", grace_s=0)
        await eventually(lambda: _equals(pair.copy(CONFIG), None))


async def test_a_restarted_agent_updates_existing_copies_and_deletes_unused_copies():
    pair = Pair()
    async with pair.running():
        await pair.source.put(CONFIG, data={"a": "1"})
        await pair.source.put(CONFIG, "other")
        placed = [
            await pair.source.place(env(CONFIG, "app")),
            await pair.source.place(env(CONFIG, "other"), name="b"),
        ]
        for each in placed:
            await eventually(lambda each=each: pair.target.pod(each.delegate))
    await pair.target.cluster.delete(PODS, placed[1].delegate, namespace="default", grace_s=0)

    pair.target = Target(pair.log, pair.target.cluster, asker=sealed(pair.log, "c2"))
    async with pair.target.acting(), pair.source.running(pair.source.ledger, pair.source):
        await pair.withdraw(placed[1])
        await pair.source.change(CONFIG, data={"a": "2"})
        await eventually(lambda: _equals(pair.copy(CONFIG), {"data": {"a": "2"}}))
        await eventually(lambda: _equals(pair.copies(), {make_copy_name("c1", "app")}))


@pytest.mark.parametrize("reference", [{}, {"optional": True}])
async def test_a_pod_starts_despite_a_missing_object_only_if_the_reference_is_optional(reference):
    async with Pair().running() as pair:
        placed = await pair.source.place(env(SECRET, "app", **reference))
        if not reference:
            event = await pair.rejection()
            assert event.reason == "DependencyMissing"
            assert event.message == 'Secret "app" does not exist in namespace default of c1'
            assert await pair.target.pod(placed.delegate) is None
            return
        await eventually(lambda: pair.target.pod(placed.delegate))
        await pair.source.put(SECRET, data={"a": HIDDEN})
        await eventually(lambda: pair.copy(SECRET))


async def test_service_account_tokens_are_never_copied():
    async with Pair().running() as pair:
        kind = "kubernetes.io/service-account-token"
        await pair.source.put(SECRET, data={"token": HIDDEN}, type=kind)
        await pair.source.place(env(SECRET, "app"))

        assert "service-account token" in (await pair.rejection()).message
        assert await pair.copies() == set()


async def test_an_unrelated_object_in_the_target_is_not_overwritten_by_a_copy_with_the_same_name():
    async with Pair().running() as pair:
        own = {"metadata": {"name": make_copy_name("c1", "app")}, "data": {"a": "own"}}
        await pair.target.cluster.create(COPY_KINDS_BY_NAME[CONFIG], own, namespace="default")
        await pair.source.put(CONFIG, data={"a": "1"})
        placed = await pair.source.place(env(CONFIG, "app"))

        assert "is not managed by mcs" in (await pair.rejection()).message
        assert await pair.copy(CONFIG) == {"data": {"a": "own"}}
        assert await pair.target.pod(placed.delegate) is None


async def own(pair, kind, name, metadata, data):
    """Create an object that belongs to the target."""
    manifest = {"metadata": {"name": name, **metadata}, "data": data}
    await pair.target.cluster.create(COPY_KINDS_BY_NAME[kind], manifest, namespace="default")


async def data(pair, kind, name):
    """Return the `data` field of the copy."""
    return ((await pair.copy(kind, name)) or {}).get("data")


@pytest.mark.parametrize(
    ("kind", "name", "metadata"),
    [
        (CONFIG, "mesh-ca", {"labels": {KEYS.no_overwrite_label: ""}}),
        (SECRET, "mesh-ca", {"labels": {KEYS.no_overwrite_label: ""}}),
        (CONFIG, "istio-ca-root-cert", {}),
        (CONFIG, "istio-ca-crl", {}),
        (CONFIG, "openshift-service-ca.crt", {}),
        (CONFIG, "bundle", {"labels": {"trust.cert-manager.io/bundle": "bundle"}}),
        (CONFIG, "proxy-ca", {"labels": {"config.openshift.io/inject-trusted-cabundle": "true"}}),
        (CONFIG, "ca", {"annotations": {"service.beta.openshift.io/inject-cabundle": "true"}}),
    ],
)
async def test_a_ca_bundle_in_the_target_overrides_the_bundle_from_the_source(kind, name, metadata):
    async with Pair().running() as pair:
        await pair.source.put(kind, name, data={"ca": "QQ=="})
        await own(pair, kind, name, metadata, {"ca": "Qg=="})
        placed = await pair.source.place(env(kind, name))

        await eventually(lambda: pair.target.pod(placed.delegate))
        assert await data(pair, kind, name) == {"ca": "Qg=="}

        change = {"data": {"ca": "Qw=="}}
        await pair.target.cluster.patch(COPY_KINDS_BY_NAME[kind], name, change, namespace="default")
        await eventually(lambda: _equals(data(pair, kind, name), change["data"]))
        await pair.target.cluster.delete(COPY_KINDS_BY_NAME[kind], name, namespace="default")
        await eventually(lambda: _equals(data(pair, kind, name), {"ca": "QQ=="}))


async def test_a_secret_in_the_target_overrides_the_source_secret_only_if_it_has_the_mcs_label():
    async with Pair().running() as pair:
        await pair.source.put(SECRET, "bundle", data={"ca": "QQ=="})
        marked = {"labels": {"trust.cert-manager.io/bundle": "bundle"}}
        await own(pair, SECRET, "bundle", marked, {"ca": "Qg=="})

        placed = await pair.source.place(env(SECRET, "bundle"))

        await eventually(lambda: pair.target.pod(placed.delegate))
        assert await data(pair, SECRET, "bundle") == {"ca": "QQ=="}


async def test_same_named_objects_from_two_sources_get_separate_copies():
    pair = Pair()
    other = Source(pair.log, "c3")
    async with pair.running(other):
        for source in (pair.source, other):
            await source.put(CONFIG, data={"from": source.name})
            placed = await source.place(env(CONFIG, "app"))
            await eventually(lambda placed=placed: pair.target.pod(placed.delegate))

        for name in ("c1", "c3"):
            assert await pair.copy(CONFIG, source=name) == {"data": {"from": name}}


async def test_many_pods_share_one_copy():
    pair = Pair()
    made = []
    async with pair.running():
        await pair.source.put(CONFIG)
        pair.target.cluster.validators.append(
            lambda request: made.append(request.name) if request.kind.name == CONFIG else None
        )
        placed = [
            await pair.source.place(env(CONFIG, "app"), name=f"p{number}") for number in range(50)
        ]
        for each in placed:
            await eventually(lambda each=each: pair.target.pod(each.delegate))

    assert made == [make_copy_name("c1", "app")]


async def test_an_unresponsive_source_delays_only_its_own_pods_i8():
    pair = Pair()
    silent = Source(pair.log, "c3")
    async with pair.running():
        await silent.put(CONFIG)
        waiting = await silent.place(env(CONFIG, "app"), name="w")
        await pair.source.put(CONFIG)
        placed = await pair.source.place(env(CONFIG, "app"))
        await eventually(lambda: pair.target.pod(placed.delegate))
        assert await pair.target.pod(waiting.delegate) is None

        async with silent.running(silent.ledger, silent):
            await eventually(lambda: pair.target.pod(waiting.delegate))


async def test_an_object_that_cannot_be_copied_does_not_delay_others_i8(monkeypatch, caplog):
    monkeypatch.setattr(copy_controller, "BATCH_SIZE", 1)
    pair = Pair()

    def refuse(request):
        if request.name == make_copy_name("c1", "bad"):
            raise Busy("later")

    async with pair.running():
        pair.target.cluster.validators.append(refuse)
        for name in ("bad", "good"):
            await pair.source.put(CONFIG, name)
        waiting = await pair.source.place(env(CONFIG, "bad"))
        await eventually(lambda: "cannot copy ConfigMap default/bad" in caplog.text)
        placed = await pair.source.place(env(CONFIG, "good"), name="b")
        await eventually(lambda: pair.target.pod(placed.delegate))
        assert await pair.target.pod(waiting.delegate) is None

    assert caplog.text.count("cannot copy ConfigMap default/bad") == 1


@pytest.mark.parametrize("error", [Busy("later"), Forbidden("not yet", code=403)])
async def test_a_copy_that_cannot_be_written_is_retried_only_after_a_pause(monkeypatch, error):
    monkeypatch.setattr(copy_controller, "RETRY_S", 0.25)
    monkeypatch.setattr(copy_controller, "PERMISSION_WAIT_S", 60.0)
    pair, attempts = Pair(), []

    async def refuse(request):
        if (request.verb, request.kind.name) == ("create", CONFIG):
            attempts.append(request)
            await asyncio.sleep(0.01)
            raise error

    async with pair.running():
        pair.target.cluster.before = refuse
        await pair.source.put(CONFIG)
        await pair.source.place(env(CONFIG, "app"))
        await asyncio.sleep(1)

    assert 2 <= len(attempts) <= 5


async def test_the_error_for_a_refused_copy_does_not_reveal_the_copys_content_i10(caplog):
    pair = Pair()

    def refuse(request):
        if request.kind.name == SECRET:
            raise Forbidden(f"denied: {request.body}", code=403, reason="Forbidden")

    async with pair.running():
        pair.target.cluster.validators.append(refuse)
        await pair.source.put(SECRET, data={"a": HIDDEN})
        await pair.source.place(env(SECRET, "app"))
        event = await pair.rejection()

    assert event.message == "the target refused the copy of Secret app: Forbidden"
    assert HIDDEN not in caplog.text


@pytest.mark.parametrize(
    "wanted",
    [
        {"name": "other"},
        {"kind": CONFIG},
        {"namespace": "kube-system"},
        {"proxy": "nobody"},
        {"name": "../../pods"},
        {"kind": "Pod"},
    ],
)
async def test_a_target_can_fetch_only_objects_that_its_placed_pods_reference(wanted):
    from mcs.agent.copies import messages

    pair = Pair()
    async with pair.running():
        for name in ("app", "other"):
            await pair.source.put(SECRET, name, data={"a": HIDDEN})
        await pair.source.put(SECRET, namespace="kube-system", data={"a": HIDDEN})
        placed = await pair.source.place(env(SECRET, "app"))
        await eventually(lambda: pair.target.pod(placed.delegate))
        ok = {"proxy": placed.uid, "namespace": "default", "kind": SECRET, "name": "app"}

        async def ask(asker, **fields):
            question = messages.encode([messages.CopyContentRequest(**fields)])
            (answer,) = messages.response_decoder.decode(
                await pair.source.originals.handle_request(asker, question)
            )
            return answer.state

        assert await ask("c2", **ok) is messages.CopyContentStatus.FOUND
        assert await ask("c3", **ok) is messages.CopyContentStatus.UNKNOWN
        assert await ask("c2", **ok | wanted) is messages.CopyContentStatus.UNKNOWN


async def _equals(found, expected):
    return await found == expected
