"""An image registry that serves a small busybox image for any name and tag.

This lets any manifest start a container without internet access. To serve until killed, run
`python -m tools.cluster.registry 127.0.0.1 5000 argoexec=/path/of/program`.

- If a container has no arguments, or they name a program that the image lacks, the container starts
  a web server on port 80.
- An image whose name contains `missing` does not exist.
- An image whose name contains `private` requires the user `puller` with the password `secret`.
- If the last part of the image name matches a given program (`argoexec` above), the image has that
  program in /bin as its entrypoint. If the path is a tar file, it is added as a complete layer
  (see `tools.cluster.mcs_image`).
"""

import hashlib
import io
import json
import shutil
import subprocess
import sys
import tarfile
from base64 import b64encode
from collections.abc import Mapping
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

# Scripts outside of this repository subclass `Registry` and `_Handler`, and use private names of
# this module.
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
    """An HTTP server for the part of the OCI distribution API that is needed to pull images."""

    def __init__(self, address: str, port: int, programs: Mapping[str, Path]) -> None:
        super().__init__((address, port), _Handler)
        self._base = _layer(_list_busybox_entries())
        self._programs = {name: _build_program_layer(name, path) for name, path in programs.items()}
        self._images: dict[str, Image] = {}

    def image(self, name: str) -> Image:
        """Return the image with this name, and create it on first use.

        Each name gets a different digest, because the kubelet would otherwise mix up the image
        names.
        """
        if name not in self._images:
            program = name.rpartition("/")[2]
            layers, entrypoint = [self._base], "/bin/start"
            if program in self._programs:
                layers, entrypoint = [self._base, self._programs[program]], program
            self._images[name] = _build_image(name, layers, entrypoint)
        return self._images[name]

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
        elif "missing" in name:
            self._answer(404, b"{}", {})
        elif kind == "manifests":
            self._answer(200, self.server.image(name).manifest, {"Content-Type": _MANIFEST})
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


def _build_image(name: str, layers: list[bytes], entrypoint: str) -> Image:
    config = {
        "architecture": "amd64",
        "os": "linux",
        "config": {
            "Entrypoint": [entrypoint],
            "Env": ["PATH=/bin"],
            "WorkingDir": "/",
            "Labels": {"org.opencontainers.image.title": name},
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


def _digest(blob: bytes) -> str:
    return f"sha256:{hashlib.sha256(blob).hexdigest()}"


def _list_busybox_entries() -> list[tuple[tarfile.TarInfo, bytes]]:
    """Return the tar entries of the base layer."""
    path = shutil.which("busybox")
    if path is None:
        raise FileNotFoundError("busybox is not on PATH: install the Debian package busybox-static")
    applets = subprocess.run([path, "--list"], capture_output=True, text=True, check=True).stdout
    entries = [_entry("bin", type=tarfile.DIRTYPE), _entry("etc", type=tarfile.DIRTYPE)]
    entries += [_entry(name, type=tarfile.DIRTYPE, mode=mode) for name, mode in _FOLDERS.items()]
    # Images that are built with ko, such as Tekton's, have their programs in /ko-app.
    entries.append(_entry("ko-app", type=tarfile.SYMTYPE, linkname="bin"))
    entries.append(_entry("bin/busybox", Path(path).read_bytes()))
    entries += [
        _entry(f"bin/{name}", type=tarfile.SYMTYPE, linkname="busybox")
        for name in applets.split()
        if name != "busybox" and f"bin/{name}" not in _FILES
    ]
    return [*entries, *(_entry(name, text.encode()) for name, text in _FILES.items())]


def _build_program_layer(name: str, path: Path) -> bytes:
    if path.suffix == ".tar":
        return path.read_bytes()
    return _layer([_entry(f"bin/{name}", path.read_bytes())])


def _entry(name: str, content: bytes = b"", **fields: object) -> tuple[tarfile.TarInfo, bytes]:
    info = tarfile.TarInfo(name)
    info.mode, info.size = 0o755, len(content)
    for field, value in fields.items():
        setattr(info, field, value)
    return info, content


def _layer(entries: list[tuple[tarfile.TarInfo, bytes]]) -> bytes:
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for info, content in entries:
            tar.addfile(info, io.BytesIO(content))
    return archive.getvalue()


def main() -> None:
    """Run the registry until the process is killed."""
    address, port, *programs = sys.argv[1:]
    pairs = (argument.partition("=") for argument in programs)
    Registry(address, int(port), {name: Path(path) for name, _, path in pairs}).serve_forever()


if __name__ == "__main__":
    main()
