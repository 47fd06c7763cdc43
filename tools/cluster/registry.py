"""An image registry that serves a small busybox image for any name and tag.

This lets any manifest start a container without internet access. To serve until killed, run
`python -m tools.cluster.registry 127.0.0.1 5000 argoexec=/path/of/program`.

- If a container has no arguments, or they name a program that the image lacks, the container starts
  a web server on port 80.
- The image `pause` only sleeps.
- An image whose name contains `missing` does not exist.
- An image whose name contains `private` requires the user `puller` with the password `secret`.
- If the last part of the image name matches a given program (`argoexec` above), the image has that
  program in /bin as its entrypoint. If the path is a tar file, it is added as a complete layer
  (see `tools.cluster.mcs_image`).
"""

import functools
import hashlib
import io
import json
import re
import shutil
import subprocess
import sys
import tarfile
from base64 import b64encode
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

Entry = tuple[tarfile.TarInfo, bytes]
"""A file, folder or link of an image layer, and its content."""

_CREDENTIALS = "Basic " + b64encode(b"puller:secret").decode()
_MANIFEST = "application/vnd.oci.image.manifest.v1+json"
_CONFIG = "application/vnd.oci.image.config.v1+json"
_LAYER = "application/vnd.oci.image.layer.v1.tar"
_INTERPRETERS = ("curl", "java", "node", "perl", "python", "python3", "ruby")
_START_SCRIPT = """#!/bin/sh
command -v "$1" >/dev/null && exec "$@"
trap 'exit 0' TERM INT
httpd -f -p 80 -h / &
sleep 2147483647 &
wait
"""
_FILES = {
    "bin/start": _START_SCRIPT,
    "bin/bash": '#!/bin/sh\nexec /bin/sh "$@"\n',
    **{f"bin/{name}": '#!/bin/sh\necho "$0 $*"\n' for name in _INTERPRETERS},
    "etc/passwd": "root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534:nobody:/:/bin/sh\n",
    "etc/group": "root:x:0:\nnobody:x:65534:\n",
    "index.html": "it works\n",
}
_FOLDERS = {"root": 0o700, "tmp": 0o1777, "var": 0o755, "var/run": 0o755}


@dataclass(frozen=True)
class Image:
    """An OCI image: its manifest, and its blobs by digest."""

    manifest: bytes
    blobs: Mapping[str, bytes]


class Registry(ThreadingHTTPServer):
    """An HTTP server for the part of the OCI distribution API that is needed to pull images.

    A subclass can serve other images by overriding `create_image`.

    Attributes:
        base_layer: The layer with busybox.
    """

    def __init__(self, address: str, port: int, programs: Mapping[str, Path]) -> None:
        super().__init__((address, port), _Handler)
        self.base_layer = build_layer(_list_busybox_entries())
        self._programs = {name: _build_program_layer(name, path) for name, path in programs.items()}
        self._images: dict[tuple[str, str], Image] = {}

    def find_image(self, name: str, reference: str) -> Image | None:
        """Return the image with this name and tag or digest, and create it on first use."""
        if (name, reference) not in self._images:
            image = self.create_image(name, reference)
            if image is None:
                return None
            self._images[name, reference] = self._images[name, _digest(image.manifest)] = image
        return self._images[name, reference]

    def create_image(self, name: str, tag: str) -> Image | None:  # noqa: ARG002 (for subclasses)
        """Build the image with this name and tag, or return None if no such image exists."""
        if "missing" in name:
            return None
        program = name.rpartition("/")[2]
        if program == "pause":
            # A web server in the sandbox would occupy port 80 of every pod.
            return build_image(name, [self.base_layer], {"Entrypoint": ["sleep", "2147483647"]})
        if program in self._programs:
            layers = [self.base_layer, self._programs[program]]
            # The manifests of these projects rely on the user that their images set.
            is_nonroot = program.startswith(("mcs", "keda")) or "knative.dev" in name
            user = "65532:65532" if is_nonroot else ""
            return build_image(name, layers, {"Entrypoint": [program], "User": user})
        return build_image(name, [self.base_layer], {"Entrypoint": ["/bin/start"]})

    def blob(self, digest: str) -> bytes | None:
        """Return the blob with this digest from any image requested so far, or None."""
        for image in list(self._images.values()):
            if digest in image.blobs:
                return image.blobs[digest]
        return None


class _Handler(BaseHTTPRequestHandler):
    server: Registry
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        path, _, query = self.path.partition("?")
        name, _, reference = path.removeprefix("/v2/").rpartition("/")
        name, _, kind = name.rpartition("/")
        # containerd uses this server as a mirror, and passes the original registry as `?ns=`.
        name = f"{query}/{name}"
        if "private" in name and self.headers.get("Authorization") != _CREDENTIALS:
            self._answer(401, b"", {"WWW-Authenticate": 'Basic realm="registry"'})
        elif kind == "manifests":
            if image := self.server.find_image(name, reference):
                self._answer(200, image.manifest, {"Content-Type": _MANIFEST})
            else:
                self._answer(404, b"{}", {})
        elif kind == "blobs":
            blob = self.server.blob(reference)
            self._answer(404 if blob is None else 200, blob or b"", {})
        else:
            self._answer(200, b"{}", {})

    do_HEAD = do_GET  # noqa: N815 (the name that http.server looks for)

    def log_message(self, format: str, *arguments: object) -> None:
        """Suppress the request log."""

    def _answer(self, status: int, body: bytes, headers: Mapping[str, str]) -> None:
        self.send_response(status)
        for name, value in {"Content-Length": str(len(body)), **headers}.items():
            self.send_header(name, value)
        if self.path.partition("?")[0].rpartition("/")[0].endswith("/manifests"):
            self.send_header("Docker-Content-Digest", _digest(body))
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(body)


def build_image(title: str, layers: list[bytes], settings: Mapping[str, object]) -> Image:
    """Return an image that consists of these layers.

    Args:
        title: A label that gives the image its own digest. The kubelet would otherwise mix up the
            names of images with the same content.
        layers: The uncompressed layers, from the bottom to the top.
        settings: Fields of the OCI image configuration, such as `Entrypoint` and `User`.
    """
    config = {
        "architecture": "amd64",
        "os": "linux",
        "config": {
            "Env": ["PATH=/bin"],
            "WorkingDir": "/",
            "Labels": {"org.opencontainers.image.title": title},
            **settings,
        },
        "rootfs": {"type": "layers", "diff_ids": [_digest(layer) for layer in layers]},
    }
    encoded = json.dumps(config).encode()
    manifest = {
        "schemaVersion": 2,
        "mediaType": _MANIFEST,
        "config": _descriptor(_CONFIG, encoded),
        "layers": [_descriptor(_LAYER, layer) for layer in layers],
    }
    blobs = {_digest(blob): blob for blob in (encoded, *layers)}
    return Image(json.dumps(manifest).encode(), blobs)


def _descriptor(media_type: str, blob: bytes) -> dict[str, object]:
    return {"mediaType": media_type, "digest": _digest(blob), "size": len(blob)}


# Many images share a large layer, whose digest is needed several times for each image.
@functools.cache
def _digest(blob: bytes) -> str:
    return f"sha256:{hashlib.sha256(blob).hexdigest()}"


def _list_busybox_entries() -> list[Entry]:
    """Return the tar entries of the base layer."""
    path = shutil.which("busybox")
    if path is None:
        raise FileNotFoundError("busybox is not on PATH: install the Debian package busybox-static")
    applets = subprocess.run([path, "--list"], capture_output=True, text=True, check=True).stdout
    entries = [build_entry("bin", type=tarfile.DIRTYPE), build_entry("etc", type=tarfile.DIRTYPE)]
    entries += [
        build_entry(name, type=tarfile.DIRTYPE, mode=mode) for name, mode in _FOLDERS.items()
    ]
    # Images that are built with ko, such as Tekton's, have their programs in /ko-app.
    entries.append(build_entry("ko-app", type=tarfile.SYMTYPE, linkname="bin"))
    entries.append(build_entry("bin/busybox", Path(path).read_bytes()))
    entries += [
        build_entry(f"bin/{name}", type=tarfile.SYMTYPE, linkname="busybox")
        for name in applets.split()
        if name != "busybox" and f"bin/{name}" not in _FILES
    ]
    return [*entries, *(build_entry(name, text.encode()) for name, text in _FILES.items())]


def list_host_program_entries(names: Iterable[str], folder: str) -> list[Entry]:
    """Return entries for programs of this host in `folder`, and for their shared libraries."""
    files = {f"{folder}/{name}": Path(shutil.which(name) or name) for name in names}
    command = ["ldd", *map(str, files.values())]
    libraries = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    files |= {path.lstrip("/"): Path(path) for path in re.findall(r"(/\S+) \(0x", libraries)}
    return [build_entry(name, path.read_bytes()) for name, path in files.items()]


def _build_program_layer(name: str, path: Path) -> bytes:
    if path.suffix == ".tar":
        return path.read_bytes()
    return build_layer([build_entry(f"bin/{name}", path.read_bytes())])


def build_entry(name: str, content: bytes = b"", **fields: object) -> Entry:
    """Return an entry of a layer. The fields are attributes of `tarfile.TarInfo`."""
    info = tarfile.TarInfo(name)
    info.mode, info.size = 0o755, len(content)
    for field, value in fields.items():
        setattr(info, field, value)
    return info, content


def build_layer(entries: list[Entry]) -> bytes:
    """Return an uncompressed layer with these entries."""
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for info, content in entries:
            tar.addfile(info, io.BytesIO(content))
    return archive.getvalue()


def serve(registry_class: type[Registry]) -> None:
    """Run a registry with the arguments of the command line until the process is killed."""
    address, port, *programs = sys.argv[1:]
    pairs = (argument.partition("=") for argument in programs)
    paths = {name: Path(path) for name, _, path in pairs}
    registry_class(address, int(port), paths).serve_forever()


if __name__ == "__main__":
    serve(Registry)
