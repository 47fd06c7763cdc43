"""One page lists everything that the help hides, and the guides use none of it."""

import re

import pytest

from mcs.cli import HIDDEN_COMMANDS, mcs_group
from tests.docs.cli_reference import HIDDEN, list_options, walk
from tests.docs.pages import DOCS, ROOT, read_page, table

PAGE = "reference/older-forms.md"
LISTED = {form for row in table(read_page(PAGE)) for form in re.findall(r"`(.+?)`", row[0])}
WITHOUT_REPLACEMENT = {"mcs manifests", "mcs manifests argo", "mcs manifests kueue"}
GUIDES = [
    ROOT / "README.md",
    *(
        page
        for page in sorted(DOCS.rglob("*.md"))
        if page.relative_to(DOCS).parts[0] not in {"reference", "contributing"}
    ),
]


def list_hidden_forms():
    """Yield the hidden commands and options, except those that the CLI reference describes."""
    for path, command in walk(mcs_group):
        if command.hidden or {*path[1:2]} & {*HIDDEN_COMMANDS}:
            yield " ".join(path)
            continue
        for option in list_options(command):
            if option.hidden and option.opts[0] not in HIDDEN:
                yield from option.secondary_opts
                for flag in option.opts:
                    yield flag if flag == "--json" else " ".join([*path, flag])


def find_older_forms(text):
    """Return the listed forms that a text uses, also with other arguments before the option."""
    text = text.replace("\\\n", " ")
    return sorted(
        form
        for form in LISTED
        if re.search(form.replace(" --", r" (?:[^`|\n]* )?--") + r"(?![\w-])", text)
    )


def test_the_page_lists_every_hidden_form_and_no_visible_option():
    hidden = set(list_hidden_forms()) - WITHOUT_REPLACEMENT

    assert hidden - LISTED == set()
    assert {form for form in LISTED if "--" in form} - hidden == set()


def test_no_guide_uses_an_older_form():
    found = {page.name: forms for page in GUIDES if (forms := find_older_forms(page.read_text()))}

    assert found == {}


def test_no_help_text_recommends_an_older_form():
    texts = [
        text or ""
        for path, command in walk(mcs_group)
        if not {*path[1:2]} & {*HIDDEN_COMMANDS}
        for text in (
            command.help,
            command.epilog,
            *(each.help for each in list_options(command) if not each.hidden),
        )
    ]

    assert [text for text in texts if find_older_forms(text)] == []


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("$ mcs install a \\\n    --score binpack", ["mcs install --score"]),
        ("Run `mcs status --at=10m`.", ["mcs status --at"]),
        ("Run `mcs status` or `mcs get pods --at 10m`.", []),
    ],
)
def test_an_older_form_is_found_only_within_its_own_command(text, expected):
    assert find_older_forms(text) == expected
