"""Tests for loading images into kind clusters, with a fake `kind` program."""

import pytest

from mcs.errors import NotReady
from mcs.install.kind_images import load_image_into_kind
from mcs.install.plan import InstallOptions, annotate_image_id, build_cluster_manifests
from mcs.install.sites import InstallationSite

pytestmark = pytest.mark.real_time  # these tests start processes


class Steps:
    def __init__(self):
        self.lines = []

    def waiting(self, subject, text):
        pass

    def done(self, text):
        self.lines.append(text)


@pytest.fixture
def loaded(tmp_path, monkeypatch):
    """The command lines that `kind` got."""
    log = tmp_path / "log"
    program = tmp_path / "kind"
    program.write_text(f'#!/bin/sh\necho "$@" >> {log}\ntest "$3" != missing:1\n')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    return lambda: log.read_text().splitlines() if log.exists() else []


async def test_a_local_image_is_loaded_into_a_kind_cluster(loaded):
    steps = Steps()
    await load_image_into_kind(InstallationSite("one", "kind-c1", None), "mcs:1", steps)

    assert loaded() == ["load docker-image mcs:1 --name c1"]
    assert steps.lines == ["Loaded mcs:1 into one"]


async def test_a_rebuilt_image_with_the_same_tag_causes_a_rollout(loaded, tmp_path):
    """The image id triggers a rollout. Without it, the pods would keep running the old code."""
    docker = tmp_path / "docker"
    docker.write_text("#!/bin/sh\necho sha256:$(cat id)\n".replace("id", f"{tmp_path}/id"))
    docker.chmod(0o755)
    templates = []
    for id in ("1", "1", "2"):
        (tmp_path / "id").write_text(id)
        image = await load_image_into_kind(
            InstallationSite("one", "kind-c1", None), "mcs:1", Steps()
        )
        site = InstallationSite("one", "kind-c1", None)
        options = InstallOptions(clusters=["kind-c1"], image="mcs:1")
        objects = build_cluster_manifests(
            site, options, url="tls://nats:4222", scheduler=True, known=["one"]
        )
        made = annotate_image_id(objects, image)
        templates.append(
            [each["spec"]["template"] for each in made if each["kind"] == "Deployment"]
        )

    assert len(templates[0]) == 4
    assert templates[0] == templates[1]
    assert all(old != new for old, new in zip(templates[1], templates[2], strict=True))


async def test_an_image_that_kind_cannot_load_ends_the_installation(loaded, tmp_path):
    """The nodes might otherwise run an older image with the same name."""
    docker = tmp_path / "docker"
    docker.write_text("#!/bin/sh\necho sha256:1\n")
    docker.chmod(0o755)

    with pytest.raises(NotReady, match="kind cannot load missing:1 into one"):
        await load_image_into_kind(InstallationSite("one", "kind-c1", None), "missing:1", Steps())


async def test_an_image_that_is_missing_from_the_local_docker_is_not_an_error(loaded):
    steps = Steps()
    await load_image_into_kind(InstallationSite("one", "kind-c1", None), "missing:1", steps)

    assert len(loaded()) == 1
    assert steps.lines == []


@pytest.mark.parametrize(
    ("context", "image"), [("prod", "mcs:1"), ("kind-c1", "registry.example.com/mcs:1")]
)
async def test_nothing_is_loaded_for_non_kind_clusters_or_registry_images(loaded, context, image):
    await load_image_into_kind(InstallationSite("one", context, None), image, Steps())

    assert loaded() == []
