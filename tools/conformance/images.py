"""A registry with the images of Kubernetes' end-to-end tests, which it builds from local programs.

Other image names get the images of `tools.cluster.registry`.
"""

import json
import re
import tarfile
from collections.abc import Mapping
from pathlib import Path

from tools.cluster.registry import (
    Image,
    Registry,
    build_entry,
    build_image,
    build_layer,
    list_host_program_entries,
    serve,
)
from tools.installation import parts

DEBIAN_PACKAGES = {
    "bash": "bash",
    "curl": "curl",
    "dig": "bind9-dnsutils",
    "getent": "libc-bin",
    "nc": "netcat-openbsd",
    "ss": "iproute2",
}
"""The programs that the tests run in the image agnhost, and the Debian package of each."""

# The tests use such names for images that must fail to pull.
_MISSING_IMAGE = re.compile(r"invalid|authenticated|no-such|nonexistent|does-not-exist")
_PATH = "PATH=/usr/local/bin:/usr/bin:/bin"
_USERS = "root:x:0:0:root:/root:/bin/sh\nuser-defined-in-image:x:1000:1000::/:/bin/sh\n"
_GROUPS = (
    "root:x:0:\nuser-defined-in-image:x:1000:\n"
    "group-defined-in-image:x:50000:user-defined-in-image\n"
)
_SLEEP = ["sh", "-c", "trap 'exit 0' TERM INT; sleep 2147483647 & wait"]
_FOLDERS = [build_entry(name, type=tarfile.DIRTYPE) for name in ("home", "mnt", "uploads", "usr")]


class ConformanceRegistry(Registry):
    """A registry that also serves agnhost and the other images of the tests."""

    def __init__(self, address: str, port: int, programs: Mapping[str, Path]) -> None:
        super().__init__(address, port, programs)
        built, base = parts.locate("conformance"), self.base_layer
        agnhost = [base, _build_debian_layer(), _build_agnhost_layer(built["agnhost"])]
        setuid = build_entry("usr/local/bin/nnp", built["nonewprivs"].read_bytes(), mode=0o6755)
        self._definitions: dict[str, tuple[list[bytes], dict[str, object]]] = {
            "agnhost": (agnhost, {"Entrypoint": ["/agnhost"], "Cmd": ["pause"]}),
            "busybox": ([base, build_layer(_FOLDERS)], {"Cmd": ["sh"]}),
            "glibc-dns-testing": (agnhost, {"Cmd": ["bash"]}),
            "nginx": ([base], {"Entrypoint": ["/bin/start"]}),
            "nonewprivs": ([base, build_layer([setuid])], {"Cmd": ["nnp"]}),
            "nonroot": ([base], {"Cmd": ["sh"], "User": "1234"}),
            "pause": ([base], {"Entrypoint": _SLEEP, "User": "65535:65535"}),
        }
        for name in ("nautilus", "kitten"):
            page = build_entry("data.json", json.dumps({"image": f"{name}.jpg"}).encode())
            self._definitions[name] = (
                [*agnhost, build_layer([page])],
                {"Entrypoint": ["/agnhost"], "Cmd": ["test-webserver"]},
            )

    def create_image(self, name: str, tag: str) -> Image | None:
        """Build an image. Each tag gets its own digest, as the tests of image updates expect."""
        if _MISSING_IMAGE.search(f"{name}:{tag}"):
            return None
        if definition := self._definitions.get(name.rpartition("/")[2]):
            layers, settings = definition
            return build_image(f"{name}:{tag}", layers, {**settings, "Env": [_PATH]})
        return super().create_image(name, tag)


def _build_debian_layer() -> bytes:
    """Return a layer with this host's `DEBIAN_PACKAGES` programs and their shared libraries."""
    # busybox's shell would run its own applets instead of the programs in this layer.
    shells = [
        build_entry(name, type=tarfile.SYMTYPE, linkname="/usr/bin/bash")
        for name in ("bin/bash", "bin/sh")
    ]
    return build_layer([*list_host_program_entries(DEBIAN_PACKAGES, "usr/bin"), *shells])


def _build_agnhost_layer(program: Path) -> bytes:
    porter = parts.download_source("conformance") / "test/images/agnhost/porter"
    return build_layer(
        [
            *_FOLDERS,
            build_entry("agnhost", program.read_bytes()),
            build_entry("agnhost-2", type=tarfile.SYMTYPE, linkname="agnhost"),
            *(build_entry(file.name, file.read_bytes()) for file in porter.glob("localhost.*")),
            build_entry("etc/passwd", _USERS.encode()),
            build_entry("etc/group", _GROUPS.encode()),
        ]
    )


if __name__ == "__main__":
    serve(ConformanceRegistry)
