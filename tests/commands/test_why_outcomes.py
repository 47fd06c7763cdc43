"""`mcs why` and `mcs history` show how containers failed, even after their pods were deleted."""

import re

import msgspec
import pytest

from mcs import cli
from mcs.events.groups import Group
from mcs.events.observations import DelegateGone, Phase, ProxyGone
from tests.log_builder import delegate
from tests.query.why.worlds import GpuWorld
from tests.stored_log import exported

OOM = {"terminated": {"exitCode": 137, "reason": "OOMKilled"}}
EXITED = "container main exited with code 137 (OOMKilled)"


def report(world, name, phase, **container):
    status = {"containerStatuses": [{"name": "main", **container}]}
    raw = msgspec.Raw(msgspec.json.encode(status))
    world.delegates(
        "c1", "c0", delegate(f"{name}-c0-default.1", node="n1", phase=phase, status=raw)
    )


def delete(world, *names):
    for name in names:
        uid, identity = f"{name}-c0-default", {"namespace": "default", "name": name}
        world.proxies("c0", ProxyGone(uid=uid, **identity))
        world.delegates("c1", "c0", DelegateGone(placement=f"{uid}.1", **identity))
    world.cycle()


@pytest.fixture(scope="module")
def log(tmp_path_factory):
    world = GpuWorld(c1=[8])
    world.create("web-a", workload="Deployment/web")
    crashing = {"state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": OOM}
    report(world, "web-a", Phase.RUNNING, restartCount=14, **crashing)
    world.create("pull-a", workload="Job/pull")
    report(world, "pull-a", Phase.PENDING, state={"waiting": {"reason": "ImagePullBackOff"}})
    world.create("oom-a", workload="Job/oom")
    report(world, "oom-a", Phase.FAILED, state=OOM)
    world.create("eval-old", workload="Job/eval")
    delete(world, "eval-old")
    world.create("eval-a", workload="Job/eval")
    report(world, "eval-a", Phase.FAILED, state=OOM)
    world.create("eval-b", workload="Job/eval")
    report(world, "eval-b", Phase.SUCCEEDED)
    for number in 1, 2:
        world.create(f"night-{number}-a", workload=f"Job/night-{number}")
    world.create("api-5d4f8-a", workload="Deployment/api")
    world.create(
        "set-w-0-a", workload="Job/set-w-0", group=Group(name="JobSet/set", size=1, inferred=True)
    )
    world.create("huge-a", gpus=9, workload="Job/huge")
    delete(
        world, "eval-a", "eval-b", "night-1-a", "night-2-a", "api-5d4f8-a", "set-w-0-a", "huge-a"
    )
    world.mark()
    return exported(world, tmp_path_factory.mktemp("outcomes") / "log")


@pytest.fixture
def run(log, capsys):
    def call(line):
        with pytest.raises(SystemExit) as end:
            cli.main([*line.split(), "--log", log])
        text = " ".join("".join(capsys.readouterr()).split())
        assert not end.value.code, text
        return text

    return call


@pytest.mark.parametrize(
    ("line", "texts"),
    [
        ("why deploy/web", ["1 CrashLoopBackOff, with 14 restarts", "c1: 1 CrashLoop", EXITED]),
        ("why web-a", ["the status CrashLoopBackOff", "logs web-a -n default -c main --previous"]),
        ("history deploy/web", [f"CrashLoopBackOff, 14 restarts, {EXITED}"]),
        ("why job/pull", ["1 ImagePullBackOff", "that the nodes of c1 may pull"]),
        ("history pull-a", ["ImagePullBackOff"]),
        ("why job/oom", ["1 OOMKilled", EXITED, "Raise the container's memory"]),
        ("why eval-a", ["was deleted", f"Its {EXITED}"]),
        ("why job/eval", ["last run had 2 pods: 1 Succeeded, 1 Failed", EXITED]),
        ("history job eval", ["default/eval-a of c0", "default/eval-b of c0", EXITED]),
        ("why cj/night", ["last run had 1 pod", "by Job/night-2"]),
        ("why deploy/api", ["Deployment/api", "It ran in c1"]),
        ("why rs/api-5d4f8", ["It ran in c1"]),
        ("why jobset/set", ["set-w-0-a"]),
    ],
)
def test_the_outcome_is_shown(run, line, texts):
    output = run(line)

    assert [text for text in texts if text not in output] == [], output


def test_the_answer_about_a_job_that_never_ran_has_a_command_that_gives_the_reason(run):
    command = re.search("`mcs (.+?)`", run("why job/huge"))[1]

    assert "it needs 9 nvidia.com/gpu" in run(command)
