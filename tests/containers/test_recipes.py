"""Checks of the pages in docs/workloads/recipes that run without the tools they describe."""

import ast
import tomllib

import pytest
import yaml

from tests.containers.recipes import RECIPES, get_recipe_page
from tests.control_planes.pods import ELECT
from tests.docs.pages import DOCS, blocks, commands, read_page, sections, slug

PARSERS = {"yaml": lambda text: list(yaml.safe_load_all(text)), "toml": tomllib.loads}
PARSERS["python"] = ast.parse


def test_each_section_of_the_recipe_pages_is_tested_and_listed_in_the_index():
    links = [
        f"recipes/{page.name}#{slug(heading)}"
        for page in (DOCS / "workloads/recipes").glob("*.md")
        for heading in sections(page, level=2)
    ]

    assert {*links, RECIPES["copy-data"]} == set(RECIPES.values())
    for link in links:
        assert f"({link})" in read_page("workloads/compatibility.md")


@pytest.mark.parametrize("tool", RECIPES)
def test_each_recipe_shows_the_elect_annotation(tool):
    page = get_recipe_page(tool)
    examples = [text for language in PARSERS for text in blocks(page, language)]
    examples += [word for words in commands(page) for word in words]

    assert any(ELECT in text for text in examples)


@pytest.mark.parametrize("tool", RECIPES)
def test_every_code_example_in_a_recipe_can_be_parsed(tool):
    for language, parse in PARSERS.items():
        for text in blocks(get_recipe_page(tool), language):
            assert parse(text)
