"""Readers can find every page of the manual, and `make docs` rejects broken links."""

import re
import subprocess
import sys

import pytest
import yaml

from tests.docs.pages import DOCS, HEADING, ROOT

MANUAL = sorted(DOCS.rglob("*.md"))
USER_PAGES = [page for page in MANUAL if "contributing" not in page.parts]


def list_pages(entries):
    """Yield the file names in a navigation, which consists of names and of titled sublists."""
    for entry in entries:
        if isinstance(entry, str):
            yield entry
        else:
            for value in entry.values():
                yield from list_pages([value] if isinstance(value, str) else value)


def test_the_navigation_lists_every_page_once():
    """Design decisions are the exception, because their own index lists them."""
    config = yaml.load((ROOT / "mkdocs.yml").read_text(), Loader=yaml.BaseLoader)
    pages = [str(page.relative_to(DOCS)) for page in MANUAL if not page.name[0].isdigit()]

    assert sorted(list_pages(config["nav"])) == sorted(pages)


def test_the_main_index_links_to_every_page_for_users():
    linked = re.findall(r"\]\((.+?\.md)\)", (DOCS / "README.md").read_text())

    assert {str(page.relative_to(DOCS)) for page in USER_PAGES} - {*linked} == {"README.md"}


def test_the_index_of_each_section_links_to_all_pages_of_the_section():
    unlisted = [
        str(page.relative_to(DOCS))
        for page in MANUAL
        if page.name != "README.md"
        and (index := page.with_name("README.md")).exists()
        and not re.search(rf"\({re.escape(page.name)}[)#]", index.read_text())
    ]

    assert unlisted == []


@pytest.mark.parametrize(
    "term",
    [
        "Argo CD",
        "autoscaling",
        "chargeback",
        "failover",
        "gang scheduling",
        "high availability",
        "multi-tenancy",
        "Pending",
        "preemption",
        "spot",
        "troubleshooting",
        "web UI",
        "workload identity",
    ],
)
def test_a_term_that_readers_search_for_is_in_a_heading(term):
    headings = [title for page in USER_PAGES for _, title in HEADING.findall(page.read_text())]

    assert any(term.lower() in title.lower() for title in headings)


def test_pages_for_users_cite_no_tests_commits_or_schema_numbers():
    citation = re.compile(
        r"\btests[/.]\w+|`(?=\d*[a-f])[0-9a-f]{7,8}`|\b[Ss]chemas? \d|[Dd]ecision 0"
    )
    found = [
        f"{page.relative_to(DOCS)}: {match}"
        for page in USER_PAGES
        if page.name != "formats.md"
        for match in citation.findall(page.read_text())
    ]

    assert found == []


@pytest.mark.parametrize(
    ("link", "is_valid"),
    [
        ("other.md#mcs-install---dry-run", True),
        ("missing.md", False),
        ("other.md#missing", False),
    ],
)
def test_building_the_site_fails_only_if_a_link_is_broken(tmp_path, link, is_valid):
    settings = (ROOT / "mkdocs.yml").read_text().partition("\nnav:")[0]
    (tmp_path / "mkdocs.yml").write_text(settings)
    (tmp_path / "docs").mkdir()
    (tmp_path / "docs/README.md").write_text(f"# Home\n\n[A link]({link})\n")
    (tmp_path / "docs/other.md").write_text("# Other\n\n## `mcs install --dry-run`\n")
    [options] = re.findall(r"zensical (build .*)", (ROOT / "Makefile").read_text())
    command = [sys.executable, "-m", "zensical", *options.split()]

    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)

    assert (done.returncode == 0) == is_valid, done.stdout + done.stderr
