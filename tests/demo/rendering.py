"""Renders the demo's output as plain text."""

import io

from rich.console import Console


def text_of(renderable, width=100):
    console = Console(file=io.StringIO(), width=width, color_system=None)
    console.print(renderable)
    return console.file.getvalue()
