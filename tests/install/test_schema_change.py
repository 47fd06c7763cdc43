"""`mcs install` says when an upgrade becomes irreversible, and keeps a held event schema."""

from unittest.mock import Mock

import msgspec
import pytest

from mcs.app.log_source import LogSource
from mcs.errors import BadSettings, NotFound, NotReady
from mcs.events import SCHEMA
from mcs.events.held_schemas import HOLD_VALUE, HOLD_VARIABLE
from mcs.install import members
from mcs.install.plan import build_cluster_manifests
from mcs.install.schema_change import collect_scheduler_variables, review_schema_change
from mcs.install.site_values import apply_values
from mcs.install.sites import InstallationSite
from mcs.kubernetes.status.rollout import ReplicatedWorkload
from tests.adapters.archive.exports import export_to_folder
from tests.install.given_values import parse_options
from tests.support.logs import WorldLog
from tests.support.older_schemas import build_world_with_schema

pytestmark = pytest.mark.real_time

NEW = InstallationSite("c1", "c1", None)


def plan(*assignments, site=NEW):
    options = parse_options(*assignments)
    site = apply_values(site, options)
    return build_cluster_manifests(site, options, url="n", scheduler=True, ui=False, known=())


def to_site(objects):
    found = {each["metadata"]["name"]: each for each in objects if each["kind"] == "Deployment"}
    return NEW._replace(deployments=msgspec.convert(found, dict[str, ReplicatedWorkload]))


def get_hold(objects):
    return collect_scheduler_variables({"c1": objects})["c1"].get(HOLD_VARIABLE)


@pytest.fixture
def use_log(tmp_path, monkeypatch):
    """Return a function that makes the installer read a log with an active schema."""

    async def use(schema):
        world = build_world_with_schema(schema)
        await export_to_folder(WorldLog(world).broker, tmp_path / "log")
        exported = LogSource(folder=str(tmp_path / "log"))
        monkeypatch.setattr("mcs.install.nats.build_log_source", lambda *_: exported)

    return use


async def review(*assignments, **options):
    schedulers = collect_scheduler_variables({"c1": plan(*assignments)})
    return await review_schema_change(schedulers, Mock(), **options)


@pytest.mark.parametrize(
    ("schema", "assignments", "parts"),
    [
        (20, [], ["from 20 to 21", "48 to 72 hours", f"--set {HOLD_VALUE}=20 before then"]),
        (20, ["scheduler.options.keep=7d"], ["168 to 192 hours"]),
        (10, [], ["irreversible at once", f"stop this command, and add --set {HOLD_VALUE}=10"]),
        (10, [f"{HOLD_VALUE}=20"], ["from 10 to 20"]),
        (5, [], ["cannot hold schema 5"]),
    ],
)
async def test_an_upgrade_names_its_deadline_and_the_remedy(use_log, schema, assignments, parts):
    await use_log(schema)

    (warning,) = await review(*assignments)

    assert [part for part in parts if part not in warning] == []


@pytest.mark.parametrize(("schema", "held"), [(SCHEMA, 0), (SCHEMA, 20), (20, 20), (10, 10)])
async def test_there_is_no_warning_if_no_newer_schema_becomes_active(use_log, schema, held):
    await use_log(schema)

    assert await review(f"{HOLD_VALUE}={held}") == []


async def test_only_the_scheduler_that_would_end_the_hold_is_named(use_log):
    await use_log(20)
    schedulers = collect_scheduler_variables({"c1": plan(f"{HOLD_VALUE}=20"), "c2": plan()})

    (warning,) = await review_schema_change(schedulers, Mock())

    assert warning.startswith("The scheduler in c2 ")


async def test_an_unreadable_log_does_not_stop_a_repair(tmp_path, monkeypatch):
    missing = LogSource(folder=str(tmp_path / "missing"))
    monkeypatch.setattr("mcs.install.nats.build_log_source", lambda *_: missing)

    (warning,) = await review()

    assert "cannot be read yet" in warning
    assert await review(is_installed=False) == []


async def test_a_failed_port_forward_to_a_deleted_nats_server_does_not_stop_a_repair(monkeypatch):
    failure = Mock(side_effect=NotFound("no pod nats-0"))
    monkeypatch.setattr("mcs.install.schema_change.connect_as_operator", failure)

    assert await review(f"{HOLD_VALUE}=20") == []


@pytest.mark.parametrize(
    ("schema", "held", "assignments", "message"),
    [
        (20, 15, [], "can hold only the schemas 10, 20, 21"),
        (20, 99, [], "can hold only"),
        (20, 10, [], "already uses schema 20"),
        (10, 10, ["scheduler.policy.fairSharing=true"], "does not support --fair-sharing"),
        (10, 10, ["scheduler.policy.weights.c1=3"], "does not support --weight"),
        (10, 10, ["scheduler.policy.restartAfter=2m"], "does not support --restart-after"),
    ],
)
async def test_an_impossible_hold_is_refused(use_log, schema, held, assignments, message):
    await use_log(schema)

    with pytest.raises(BadSettings, match=message):
        await review(f"{HOLD_VALUE}={held}", *assignments)


async def test_storage_cannot_be_shared_while_schema_10_is_held(use_log):
    await use_log(10)

    with pytest.raises(BadSettings, match="does not support --share-storage"):
        await review(f"{HOLD_VALUE}=10", shares_storage=True)


def test_the_hold_is_kept_until_it_is_removed():
    held = to_site(plan(f"{HOLD_VALUE}=20"))
    ended = plan(f"{HOLD_VALUE}=null", site=held)

    assert get_hold(plan(site=held)) == "20"
    assert not get_hold(ended)
    assert not get_hold(plan(site=to_site(ended)))


def test_the_hold_returns_after_an_earlier_installer_has_removed_the_variable():
    site = to_site(plan(f"{HOLD_VALUE}=20"))
    (container,) = site.deployments["mcs-scheduler"].spec.template.spec["containers"]
    container["env"] = [each for each in container["env"] if each["name"] != HOLD_VARIABLE]

    assert get_hold(plan(site=site)) == "20"
    assert not get_hold(plan(f"{HOLD_VALUE}=null", site=site))


async def test_the_installer_ends_with_a_note_about_the_hold(use_log):
    await use_log(20)
    progress = Mock()

    await members.wait_for_clusters_to_join([], Mock(), progress, held_schema=20)

    (note,) = progress.warn.call_args.args
    assert "holds event schema 20" in note
    assert f"--set {HOLD_VALUE}=null" in note


async def test_the_installer_fails_if_another_scheduler_keeps_a_newer_schema(use_log, monkeypatch):
    await use_log(SCHEMA)
    monkeypatch.setattr(members, "_TIMEOUT_S", 0)

    with pytest.raises(NotReady, match=f"still uses event schema {SCHEMA}"):
        await members.wait_for_clusters_to_join([], Mock(), Mock(), held_schema=20)
