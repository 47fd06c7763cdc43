"""Completes a release: `make release` runs it when wheel, plug-ins and image are in `dist`.

`python -m tools.packaging.release v0.1.0` only says whether that tag fits this commit, and prints
the image to publish.
"""

import hashlib
import re
import sys
from pathlib import Path
from typing import Final

import mcs
from tools.packaging.archives import pack

ROOT: Final = Path(__file__).parents[2]
NOTES: Final = "notes.md"
CHECKSUMS: Final = "SHA256SUMS"


def complete(folder: Path) -> None:
    """Write chart, notes, and the checksums of what users get into ``folder``."""
    pack(ROOT / "deploy" / "helm" / "mcs", folder / f"mcs-{mcs.__version__}.tgz")
    (folder / NOTES).write_text(notes((ROOT / "CHANGELOG.md").read_text(), mcs.__version__))
    own = (NOTES, CHECKSUMS)
    files = sorted(path for path in folder.iterdir() if path.is_file() and path.name not in own)
    lines = (f"{hashlib.sha256(path.read_bytes()).hexdigest()}  {path.name}\n" for path in files)
    (folder / CHECKSUMS).write_text("".join(lines))


def notes(changelog: str, version: str) -> str:
    """What the changelog says of a version, or of the unreleased one.

    Its links into this repository become plain text: elsewhere they lead nowhere.
    """
    sections = re.split(r"^## ", changelog, flags=re.MULTILINE)
    titles = (version, "Unreleased")
    found = next(each for title in titles for each in sections if each.startswith(title))
    text = found.partition("\n")[2].strip() + "\n"
    return re.sub(r"\[([^\]]+)\]\((?!https?:)[^)]*\)", r"\1", text)


def image_of(tag: str) -> str:
    """The image that a tagged version publishes. Exits if it cannot."""
    if tag != f"v{mcs.__version__}":
        raise SystemExit(f"The tag is {tag}, but the version in mcs/__init__.py {mcs.__version__}")
    if "/" not in mcs.IMAGE:
        raise SystemExit(
            f"IMAGE in mcs/__init__.py is {mcs.IMAGE}, which names no registry: see CONTRIBUTING.md"
        )
    return mcs.IMAGE


if __name__ == "__main__":
    if sys.argv[1:]:
        print(image_of(sys.argv[1]))
    else:
        complete(ROOT / "dist")
