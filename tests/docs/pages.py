"""Readers for the Markdown pages of the manual. A page is named by its path below `docs`."""

import re
import shlex
import textwrap
from pathlib import Path

ROOT = Path(__file__).parents[2]
DOCS = ROOT / "docs"
PAGES = sorted(
    path
    for pattern in ("*.md", "docs/**/*.md", "deploy/**/*.md", "examples/**/*.md")
    for path in ROOT.glob(pattern)
    if not path.is_symlink()
)
HEADING = re.compile(r"^(#+) (.+)$", re.MULTILINE)


def read_page(page):
    """Return the text of a page. For `PAGE#ANCHOR`, return only that second-level section."""
    name, _, anchor = str(page).partition("#")
    text = (DOCS / name).read_text()
    if not anchor:
        return text
    return {slug(part.partition("\n")[0]): part for part in text.split("\n## ")[1:]}[anchor]


def blocks(page, language):
    """Return the text of a page's code blocks in one language."""
    found = re.findall(rf"(?ms)^ *```{language}\n(.*?)^ *```", read_page(page))
    return [textwrap.dedent(text) for text in found]


def commands(page):
    """Return the words of each command on a page."""
    lines = "".join(blocks(page, "console")).replace("\\\n", "").splitlines()
    return [shlex.split(line[2:]) for line in lines if line.startswith("$ ")]


def sections(page, level=3):
    """Text below each heading of `level`, by heading."""
    text = read_page(page)
    found = list(HEADING.finditer(text))
    ends = [match.start() for match in found[1:]] + [len(text)]
    return {
        match[2]: text[match.end() : end]
        for match, end in zip(found, ends, strict=True)
        if len(match[1]) == level
    }


def table(text):
    """Return the table rows in `text` as lists of cells, without headers and separators."""
    rows = []
    lines = [line for line in text.splitlines() if line.startswith("|")]
    for before, line in zip(["", *lines], lines, strict=False):
        if set(line) <= set("|-: "):
            rows.pop() if rows and rows[-1] == cells(before) else None
        else:
            rows.append(cells(line))
    return rows


def cells(line):
    return [cell.strip() for cell in line.strip().strip("|").split(" | ")]


def head(text):
    return cells(next(line for line in text.splitlines() if line.startswith("|")))


def code(text):
    return text.strip("`")


def slug(heading):
    """Return GitHub's anchor for a heading."""
    return re.sub(r"[^\w\- ]", "", heading.replace("`", "").lower()).replace(" ", "-")
