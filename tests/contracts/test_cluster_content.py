"""The contract of a ``Cluster`` for ConfigMaps and Secrets, as copies of them need it."""

import base64

import pytest

from mcs.errors import Conflict, Invalid
from mcs.kubernetes.objects.copies import (
    COPY_KINDS_BY_NAME,
    build_copy_manifest,
    build_copy_patch,
    extract_copy_content,
)
from mcs.names import Keys
from mcs.ports import Patch

KEYS = Keys()
ONE, TWO = (base64.b64encode(text).decode() for text in (b"one", b"two"))


def claims(device_class):
    requests = [{"name": "gpu", "exactly": {"deviceClassName": device_class}}]
    return {"spec": {"spec": {"devices": {"requests": requests}}}}


async def create(api, kind, name="a", **fields):
    manifest = build_copy_manifest(fields, KEYS, source="c1", name=name)
    made = await api.cluster.create(COPY_KINDS_BY_NAME[kind], manifest, namespace=api.namespace)
    return made.metadata


async def update(api, kind, metadata, **fields):
    patch = build_copy_patch(build_copy_manifest(fields, KEYS, source="c1", name="a"), metadata)
    return await api.cluster.patch(
        COPY_KINDS_BY_NAME[kind],
        metadata.name,
        patch,
        namespace=api.namespace,
        type=Patch.STRATEGIC,
    )


async def read(api, kind, metadata):
    return extract_copy_content(
        await api.cluster.read(COPY_KINDS_BY_NAME[kind], metadata.name, namespace=api.namespace)
    )


@pytest.mark.parametrize("kind", ["ConfigMap", "Secret"])
async def test_updating_a_configmap_or_secret_replaces_all_of_its_data(api, kind):
    async with api:
        made = await create(api, kind, data={"gone": ONE, "kept": ONE})
        typed = {"type": "Opaque"} if kind == "Secret" else {}

        updated = await update(api, kind, made, data={"kept": TWO, "new": ONE})
        assert await read(api, kind, made) == {"data": {"kept": TWO, "new": ONE}, **typed}

        await update(api, kind, updated.metadata, immutable=True)
        assert await read(api, kind, made) == {"immutable": True, **typed}


async def test_an_update_replaces_binary_data(api):
    async with api:
        made = await create(api, "ConfigMap", data={"a": "text"}, binaryData={"b": ONE, "c": ONE})

        await update(api, "ConfigMap", made, binaryData={"a": TWO})

        assert await read(api, "ConfigMap", made) == {"binaryData": {"a": TWO}}


async def test_an_update_with_the_same_content_writes_nothing(api):
    async with api:
        made = await create(api, "Secret", data={"a": ONE}, type="Opaque")

        again = await update(api, "Secret", made, data={"a": ONE}, type="Opaque")

        assert again.metadata == made


@pytest.mark.parametrize(
    ("kind", "before", "after"),
    [
        ("ConfigMap", {"data": {"a": "1"}, "immutable": True}, {"data": {"a": "2"}}),
        ("Secret", {"data": {"a": ONE}, "immutable": True}, {"data": {"a": TWO}}),
        ("Secret", {"data": {"a": ONE}, "immutable": True}, {"data": {"a": ONE}}),
        ("Secret", {"data": {"a": ONE}}, {"data": {"a": ONE}, "type": "example.com/other"}),
        ("ResourceClaimTemplate", claims("a"), claims("b")),
    ],
    ids=["a ConfigMap", "a Secret", "no longer immutable", "another type", "a claim template"],
)
async def test_immutable_content_cannot_be_changed(api, kind, before, after):
    async with api:
        made = await create(api, kind, **before)
        with pytest.raises(Invalid):
            await update(api, kind, made, **after)


async def test_an_update_fails_if_the_object_was_recreated(api):
    async with api:
        made = await create(api, "Secret", data={"a": ONE})
        await api.cluster.delete(
            COPY_KINDS_BY_NAME["Secret"], made.name, namespace=api.namespace, uid=made.uid
        )
        await create(api, "Secret", data={"a": TWO})
        with pytest.raises(Conflict):
            await update(api, "Secret", made, data={"a": ONE})


async def test_an_update_fails_if_the_secret_has_changed_since_it_was_read(api):
    async with api:
        made = await create(api, "Secret", data={"a": ONE})
        await update(api, "Secret", made, data={"a": TWO})
        with pytest.raises(Conflict):
            await update(api, "Secret", made, data={"b": ONE})


async def test_listing_copied_secrets_returns_the_metadata_of_each_secret(api):
    async with api:
        made = [await create(api, "Secret", name, data={"a": ONE}) for name in ("a", "b")]

        listed = await api.cluster.list(
            COPY_KINDS_BY_NAME["Secret"], namespace=api.namespace, labels=f"{KEYS.source_label}=c1"
        )

        found = {item.metadata.name: item.metadata for item in listed.items}
        assert found == {metadata.name: metadata for metadata in made}
