"""Runs of the demo are numbered, and have at most one server."""

import pytest

from mcs.demo.folder import create_run_folder, find_newest_demo_run, list_demo_runs, serve_demo_log
from mcs.errors import BadSettings


def test_demo_run_folders_are_numbered(tmp_path):
    first, second = (
        create_run_folder(tmp_path, fresh=False),
        create_run_folder(tmp_path, fresh=False),
    )

    assert [first.name, second.name] == ["run-1", "run-2"]
    assert list_demo_runs(tmp_path) == [first, second]


def test_the_fresh_option_deletes_earlier_demo_runs_but_keeps_other_files(tmp_path):
    create_run_folder(tmp_path, fresh=False)
    create_run_folder(tmp_path, fresh=False)
    (tmp_path / "notes.txt").write_text("mine")

    run = create_run_folder(tmp_path, fresh=True)

    assert list_demo_runs(tmp_path) == [run]
    assert run.name == "run-1"
    assert (tmp_path / "notes.txt").read_text() == "mine"


OTHERS = {
    "an experiment": ("results.txt",),
    "one with a server": ("nats/jetstream/data", "nats/server/notes"),
    "credentials of a federation": ("nats/ca.crt", "nats/clusters/gpu/tls.crt"),
    "a federation's log": ("nats/ca.crt", "nats/data/jetstream/LOG/streams/DECISIONS/meta.inf"),
    "a log": ("lock",),
}


@pytest.mark.parametrize("case", OTHERS)
def test_the_fresh_option_deletes_nothing_that_mcs_did_not_create(case, tmp_path):
    own = create_run_folder(tmp_path, fresh=False)
    for name in OTHERS[case]:
        (tmp_path / "run-2" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "run-2" / name).write_text("mine")

    with pytest.raises(BadSettings, match=r"run-2.* was not created by `mcs demo`: move it"):
        create_run_folder(tmp_path, fresh=True)

    assert own.exists()
    files = [path for path in (tmp_path / "run-2").rglob("*") if path.is_file()]
    assert sorted(str(path.relative_to(tmp_path / "run-2")) for path in files) == sorted(
        OTHERS[case]
    )


@pytest.mark.parametrize("place", ["", "nats"])
def test_the_fresh_option_keeps_files_that_a_user_put_into_a_demo_run_folder(place, tmp_path):
    run = create_run_folder(tmp_path, fresh=False)
    (run / place).mkdir(exist_ok=True)
    (run / place / "notes.txt").write_text("mine")

    with pytest.raises(BadSettings, match=r"notes\.txt was not created by `mcs demo`"):
        create_run_folder(tmp_path, fresh=True)
    assert (run / place / "notes.txt").read_text() == "mine"


def test_demo_run_folders_from_old_versions_without_a_marker_file_are_recognized(tmp_path):
    """Commit 5ecdc32 created run folders without a marker file."""
    for name in (
        "run-1/nats/clusters/cluster2/tls.crt",
        "run-1/lock",
        "run-2/mcs.log",
        "run-2/lock",
        "run-3/nats/data/jetstream/LOG/streams/DECISIONS/meta.inf",
    ):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text("")

    assert find_newest_demo_run(tmp_path).name == "run-3"
    assert find_newest_demo_run(tmp_path / "run-1").name == "run-1"
    assert create_run_folder(tmp_path, fresh=True).name == "run-1"
    assert len(list_demo_runs(tmp_path)) == 1


def test_a_demo_run_from_a_newer_mcs_is_rejected_with_the_required_version(tmp_path):
    run = create_run_folder(tmp_path, fresh=False)
    (run / "nats").mkdir()
    (run / "demo.json").write_text('{"format":"mcs-demo","version":2,"mcs":"9.9","shape":[1]}')

    for open_it in (
        lambda: find_newest_demo_run(tmp_path),
        lambda: create_run_folder(tmp_path, fresh=True),
    ):
        with pytest.raises(BadSettings, match=r"newer mcs: format 2; use mcs 9\.9 or later"):
            open_it()
    assert run.exists()


def test_demo_runs_are_sorted_numerically_so_that_run_10_follows_run_9(tmp_path):
    for _ in range(10):
        (create_run_folder(tmp_path, fresh=False) / "nats").mkdir()

    assert find_newest_demo_run(tmp_path).name == "run-10"
    assert find_newest_demo_run(tmp_path / "run-3").name == "run-3"


def test_the_error_for_a_folder_without_demo_runs_suggests_running_mcs_demo(tmp_path):
    with pytest.raises(BadSettings, match="run `mcs demo --dir"):
        find_newest_demo_run(tmp_path)


def test_the_error_for_an_unusable_folder_includes_its_path(tmp_path):
    (tmp_path / "file").write_text("")

    with pytest.raises(BadSettings, match="--dir"):
        create_run_folder(tmp_path / "file", fresh=False)


@pytest.mark.live
async def test_the_error_for_a_read_only_folder_includes_its_path(tmp_path):
    run = create_run_folder(tmp_path, fresh=False)
    (run / "url").mkdir()

    with pytest.raises(BadSettings, match="--dir"):
        async with serve_demo_log(run):
            pytest.fail("served")


@pytest.mark.live
async def test_a_second_reader_of_a_demo_log_reuses_the_running_nats_server(tmp_path):
    run = create_run_folder(tmp_path, fresh=False)

    async with serve_demo_log(run) as first, serve_demo_log(run) as second:
        assert first == second
        with pytest.raises(BadSettings, match="a demo is running"):
            create_run_folder(tmp_path, fresh=True)

    assert not (run / "url").exists()
