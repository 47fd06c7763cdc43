"""The examples in docs, such as those of docs/recipes."""

import re
import shlex
from pathlib import Path

import yaml

DOCS = Path(__file__).parents[2] / "docs"


def blocks(page, language):
    """Return the code blocks in one language from a docs page, such as `recipes/dask`."""
    text = (DOCS / f"{page}.md").read_text()
    return re.findall(rf"(?ms)^```{language}\n(.*?)^```", text)


def recipe(tool):
    """Return the objects in the YAML blocks of a tool's page."""
    texts = blocks(f"recipes/{tool}", "yaml")
    return [item for text in texts for item in yaml.safe_load_all(text) if item]


def commands(page):
    """Return the words of each command on a page."""
    lines = "".join(blocks(page, "console")).replace("\\\n", "").splitlines()
    return [shlex.split(line[2:]) for line in lines if line.startswith("$ ")]


async def allow_exec(plane, namespace="default"):
    """Allow connections to this cluster's pods in a namespace, as docs/differences.md says."""
    [found] = [words for words in commands("differences") if "rolebinding" in words]
    await plane.kubectl(*found[1:], f"--namespace={namespace}")
