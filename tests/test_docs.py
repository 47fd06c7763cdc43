"""The documentation matches the code in its events, settings, invariants and links."""

import inspect
import re
import subprocess
import sys
import textwrap
from pathlib import Path
from typing import get_args

import msgspec
import numpy as np
import pytest

import mcs
from mcs import settings
from mcs.decisions.cycle_budget import get_decision_subject
from mcs.decisions.policies.candidates import Candidates
from mcs.decisions.policies.registry import ARGUED, FORMS, PLAIN
from mcs.deployment.workloads import METRICS_PORT, build_app_labels
from mcs.events import constraints, decisions, observations
from mcs.events.decisions import (
    Decision,
    Exclusion,
    PlacementWithdrawn,
    PodPlaced,
    Policy,
    ProxyReleased,
    TerminationCause,
)
from mcs.events.event import EventPart, LogPosition
from mcs.events.frames import DecisionFrame, ObservationFrame
from mcs.events.observations import (
    DelegateGone,
    DelegateObserved,
    DelegateRejected,
    Observation,
    Phase,
    UnknownEvent,
)
from mcs.install.checks.catalogue import ALL_CHECKS
from mcs.names import NAMESPACE_ENABLED, NAMESPACE_LABEL, SOURCE_LABELS, Keys
from mcs.projections.ledger import Ledger
from mcs.projections.placement import PlacementDesiredState, PlacementStage

ROOT = Path(__file__).parents[1]
DOCS = ROOT / "docs"
PAGES = sorted([*ROOT.glob("*.md"), *DOCS.rglob("*.md")])
EVENTS = [*get_args(Observation), *get_args(Decision)]
PARTS = [
    part
    for module in (observations, decisions, constraints)
    for name, part in vars(module).items()
    if isinstance(part, type)
    and name == part.__name__
    and issubclass(part, EventPart)
    and part not in (EventPart, UnknownEvent)
]
HEADING = re.compile(r"^(#+) (.+)$", re.MULTILINE)


def sections(page, level=3):
    """Text below each heading of `level`, by heading."""
    text = (DOCS / page).read_text()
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


def fields(struct):
    return [field.encode_name for field in msgspec.structs.fields(struct)]


def code(text):
    return text.strip("`")


def documented(text):
    """Return the field names in the first column, where one row may list several."""
    return [code(name) for row in table(text) for name in row[0].split(", ")]


def titles():
    return {event: f"`{event.__struct_config__.tag}` · {event.__name__}" for event in EVENTS}


# -- the catalogue of events ---------------------------------------------------------------------


def test_the_event_catalogue_lists_exactly_the_existing_events():
    known = set(titles().values())
    written = {title for title in sections("events.md") if " · " in title}

    assert written == known


@pytest.mark.parametrize("event", EVENTS, ids=lambda event: event.__name__)
def test_the_event_catalogue_lists_every_field_of_an_event(event):
    text = sections("events.md")[titles()[event]]

    assert documented(text) == fields(event)
    assert fields(event) or "It has no fields." in text


@pytest.mark.parametrize("part", [LogPosition, *PARTS], ids=lambda part: part.__name__)
def test_the_event_catalogue_lists_every_nested_struct(part):
    text = sections("events.md")[part.__name__]

    assert documented(text) == fields(part)
    assert fields(part) or "It has no fields." in text


@pytest.mark.parametrize(
    ("title", "frame"),
    [("Observation frame", ObservationFrame), ("Decision frame", DecisionFrame)],
)
def test_the_event_catalogue_lists_every_field_of_a_frame(title, frame):
    assert documented(sections("events.md")[title]) == fields(frame)


def test_the_event_catalogue_lists_every_reason_that_a_decision_can_have():
    text = (DOCS / "events.md").read_text()

    assert [
        each for enum in (Exclusion, TerminationCause) for each in enum if f"`{each}`" not in text
    ] == []


@pytest.mark.parametrize("event", get_args(Decision), ids=lambda event: event.__name__)
def test_the_event_catalogue_gives_the_correct_nats_subject_for_each_decision(event):
    named = {"source": "<source>", "target": "<target>"}
    required = {
        field.name: {}
        if field.name in ("policy", "reasons", "changes")
        else named.get(field.name, "x")
        for field in msgspec.structs.fields(event)
        if field.required or field.name in named
    }
    numbers = {
        name: 1
        for name in ("term", "rules", "schema", "number", "decided", "started")
        if name in required
    }
    cause = {"reason": TerminationCause.OPERATOR} if "reason" in required else {}
    sample = msgspec.convert(required | numbers | cause, event, strict=False)

    text = sections("events.md")[titles()[event]]
    assert text.strip().startswith(f"On `{get_decision_subject(sample)}`")


def test_the_documentation_names_only_event_types_that_exist():
    tags = {event.__struct_config__.tag for event in EVENTS}
    families = {tag.split(".")[0] for tag in tags}
    wrong = [
        f"{page.name}: {word}"
        for page in PAGES
        for word in re.findall(r"`([a-z]+\.[a-z]+)`", page.read_text())
        if word.split(".")[0] in families and word not in tags
    ]

    assert wrong == []


# -- transitions ---------------------------------------------------------------------------------

ID = "u.1"
NAMED = {"placement": ID, "namespace": "default", "name": "d"}
ROUTE = {"placement": ID, "uid": "u", "source": "c1", "target": "c2", "namespace": "default"}
SEEN = {**NAMED, "uid": "x"}
STAGE_EVENTS = {
    "`delegate.observed`": DelegateObserved(**SEEN),
    "`delegate.observed`, started": DelegateObserved(**SEEN, started=True, phase=Phase.RUNNING),
    "`delegate.observed`, ended": DelegateObserved(**SEEN, started=True, phase=Phase.FAILED),
    "`delegate.rejected`": DelegateRejected(**NAMED, reason="Invalid"),
    "`delegate.gone`": DelegateGone(**NAMED),
}
REACH = {
    "DECIDED": None,
    "PENDING": "`delegate.observed`",
    "STARTED": "`delegate.observed`, started",
    "ENDED": "`delegate.observed`, ended",
    "REJECTED": "`delegate.rejected`",
    "GONE": "`delegate.gone`",
}
WITHDRAWN = {**ROUTE, "name": "p", "delegate": "d", "reason": TerminationCause.PROXY_DELETED}
INTENT_EVENTS = {
    "`placement.withdrawn`, unstarted_only": PlacementWithdrawn(**WITHDRAWN, unstarted_only=True),
    "`placement.withdrawn`": PlacementWithdrawn(**WITHDRAWN),
    "`proxy.released`": ProxyReleased(
        uid="u",
        source="c1",
        namespace="default",
        name="p",
        placement=ID,
        target="c2",
        reason=TerminationCause.PROXY_DELETED,
    ),
}
STEPS = {
    "WANTED": None,
    "WITHDRAWN_IF_UNSTARTED": "`placement.withdrawn`, unstarted_only",
    "WITHDRAWN": "`placement.withdrawn`",
    "RELEASED": "`proxy.released`",
}


def folded(*events):
    ledger = Ledger()
    ledger.apply(PodPlaced(**ROUTE, name="p", delegate="d", digest="d1", node="n"), sequence=1)
    for event in events:
        if event is not None:
            ledger.apply(event)
    return ledger.placements[ID]


def real_table(read, events, reach):
    return [
        [start, *(read(folded(events.get(how), event)).name for event in events.values())]
        for start, how in reach.items()
    ]


@pytest.mark.parametrize(
    ("title", "read", "events", "reach", "states"),
    [
        ("Placements: stage", lambda p: p.stage, STAGE_EVENTS, REACH, PlacementStage),
        ("Placements: intent", lambda p: p.intent, INTENT_EVENTS, STEPS, PlacementDesiredState),
    ],
)
def test_the_documented_state_transitions_match_the_ledger(title, read, events, reach, states):
    text = sections("events.md")[title]

    assert list(reach) == [state.name for state in states]
    assert head(text) == ["from", *events]
    assert table(text) == real_table(read, events, reach)


# -- architecture and decisions ------------------------------------------------------------------


def written_tests():
    return {
        f"{path.relative_to(ROOT)}::{name}"
        for path in (ROOT / "tests").rglob("test_*.py")
        for name in re.findall(r"^(?:async )?def (test_\w+)", path.read_text(), re.MULTILINE)
    }


def invariants():
    """Tests listed below each invariant, by its number."""
    text = sections("tests.md", level=2)["Invariants"]
    parts = re.split(r"^- \*\*(I\d+)\*\*", text, flags=re.MULTILINE)[1:]
    return {
        number: re.findall(r"^  - `(\S+)`$", below, re.MULTILINE)
        for number, below in zip(parts[::2], parts[1::2], strict=True)
    }


def test_every_invariant_is_listed_with_tests_that_exist():
    written = written_tests()
    found = invariants()
    text = sections("architecture.md", level=2)["Invariants"]

    assert list(found) == [f"I{number}" for number in range(1, 12)]
    assert list(found) == re.findall(r"^- \*\*(I\d+)\*\* ", text, re.MULTILINE)
    assert [test for tests in found.values() for test in tests if test not in written] == []
    assert all(found.values())


def test_every_test_named_after_an_invariant_is_listed_in_the_docs_of_that_invariant():
    found = invariants()
    wrong = [
        test
        for test in sorted(written_tests())
        if (number := re.search(r"_i(\d+)$", test)) and test not in found[f"I{number[1]}"]
    ]

    assert wrong == []


def test_every_security_guarantee_cites_tests_that_exist():
    text = (ROOT / "SECURITY.md").read_text().partition("## What must hold")[2]
    rows = {row[0]: re.findall(r"`(tests/\S+::\S+)`", row[1]) for row in table(text)}

    assert rows
    assert all(rows.values())
    assert {test for tests in rows.values() for test in tests} - written_tests() == set()


def test_every_claim_in_the_readme_is_covered_by_end_to_end_tests():
    rows = table(sections("tests.md", level=2)["Promises of the README"])
    listed = [re.findall(r"`(tests/\S+::\S+)`", row[1]) for row in rows]
    tests = {test for each in listed for test in each}
    command = [sys.executable, "-m", "pytest", "--collect-only", "-q", "-m", "e2e", *tests]

    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)

    assert all(listed)
    assert done.returncode == 0, done.stderr
    assert tests - {line.partition("[")[0] for line in done.stdout.splitlines()} == set()


def test_the_documented_list_of_layers_names_every_package():
    layers = inspect.getdoc(mcs).partition("    names")[2]
    layers = textwrap.dedent("    names" + layers)
    left = {name for line in layers.splitlines() for name in re.findall(r"\w+", line[:28])}
    modules = {each.stem for each in (ROOT / "mcs").iterdir() if not each.name.startswith("__")}

    assert left == modules
    assert layers.strip() in (DOCS / "architecture.md").read_text()


def test_every_design_decision_follows_the_template_and_is_listed_in_the_index():
    rows = table((DOCS / "decisions" / "README.md").read_text())
    pages = sorted(path for path in (DOCS / "decisions").glob("[0-9]*.md"))
    shape = HEADING.findall(pages[0].read_text())[1:]
    found = []
    for page in pages[1:]:
        text = page.read_text()
        number, title = re.match(r"# (\d{4})\. (.+)\n", text).groups()
        status = re.search(r"^Status: (accepted|superseded by \d{4})$", text, re.MULTILINE)
        assert page.name.startswith(number + "-")
        assert HEADING.findall(text)[1:] == shape, page.name
        found.append([number, f"[{title}]({page.name})", status[1]])

    assert rows == found


# -- links ---------------------------------------------------------------------------------------


def slug(heading):
    """Return GitHub's anchor for a heading."""
    return re.sub(r"[^\w\- ]", "", heading.replace("`", "").lower()).replace(" ", "-")


def test_every_link_between_pages_has_a_target():
    wrong = []
    for page in PAGES:
        text = re.sub(r"```.*?```", "", page.read_text(), flags=re.DOTALL)
        for link in re.findall(r"\]\(([^)\s]+)\)", text):
            path, _, anchor = link.partition("#")
            if "://" in path:
                continue
            target = (page.parent / path).resolve() if path else page
            if not target.exists():
                wrong.append(f"{page.name}: {link}")
            elif anchor and anchor not in {
                slug(heading) for _, heading in HEADING.findall(target.read_text())
            }:
                wrong.append(f"{page.name}: {link} (no such heading)")

    assert wrong == []


# -- policies ------------------------------------------------------------------------------------


def test_every_policy_is_in_the_table_of_policies():
    rows = table(sections("placement.md", level=2)["Policies"])

    assert sorted(code(row[0]) for row in rows) == sorted(FORMS)


def test_the_scale_of_every_policys_score_is_documented():
    rows = table(sections("placement.md", level=2)["Blends"])

    assert {code(word) for row in rows for word in row[0].split(", ")} == {*PLAIN, *ARGUED}


def test_the_documented_example_policy_works_as_described():
    (source,) = re.findall(r"```python\n(.*?)```", (DOCS / "placement.md").read_text(), re.DOTALL)
    module = {}
    exec(source, module)
    policy = module["Roomiest"]()
    seen = Candidates(
        names=("c1", "c2"),
        source="c1",
        replicas=np.array([9, 1]),
        totals={"cpu": np.array([8000, 64_000])},
        free={"cpu": np.array([4000, 10_000])},
    )

    assert policy.score(seen, {"cpu": 1}).tolist() == [4000, 10_000]
    assert policy.scale(np.array([-1, 0, 100_000, 10**8, 10**12])).tolist() == [0, 0, 1, 1000, 1000]


# -- settings and options ------------------------------------------------------------------------

SETTINGS = [
    *(
        each
        for each in vars(settings).values()
        if isinstance(each, type) and each.__module__ == settings.__name__
    ),
    Policy,
]


def written(field):
    """Return a default as the documentation writes it."""
    if field.required:
        return "required"
    default = field.default
    if default is msgspec.NODEFAULT:
        default = field.default_factory()
    if isinstance(default, msgspec.Struct):
        return "see"
    if isinstance(default, tuple):
        default = ", ".join(default)
    return f"`{default}`" if default != "" else "empty"


@pytest.mark.parametrize("struct", SETTINGS, ids=lambda struct: struct.__name__)
def test_every_setting_is_documented_with_its_default(struct):
    rows = table(sections("configuration.md", level=2)[struct.__name__])
    defaults = {field.name: written(field) for field in msgspec.structs.fields(struct)}

    assert [code(row[0]) for row in rows] == list(defaults)
    wrong = [row for row in rows if not row[1].startswith(defaults[code(row[0])])]
    assert wrong == []


def test_every_annotation_and_label_key_that_mcs_uses_is_documented():
    keys = Keys()
    known = {
        getattr(keys, name) for name, value in vars(Keys).items() if isinstance(value, property)
    }
    text = sections("configuration.md", level=2)["Annotations and labels"]

    assert {code(row[0]) for row in table(text)} - {
        f"{NAMESPACE_LABEL}={NAMESPACE_ENABLED}",
        f"{SOURCE_LABELS}CLUSTER={NAMESPACE_ENABLED}",
        keys.key("nodepool"),
    } == known
    assert f"`{NAMESPACE_LABEL}={NAMESPACE_ENABLED}`" in text


def test_every_metric_is_documented():
    code_names = {
        name
        for path in (ROOT / "mcs").rglob("*.py")
        for name in re.findall(r"\"(mcs_[a-z_]+)\"", path.read_text())
    }
    rows = table(sections("monitoring.md", level=2)["Metrics"])

    assert {code(row[0]).removesuffix("_total") for row in rows} == code_names


def test_the_documented_debug_command_uses_the_agents_actual_label_and_port():
    section = sections("operating.md", level=2)["Without NATS"]
    ((key, name), _) = build_app_labels("mcs-agent").items()

    assert f"-l {key}={name} " in section
    assert f"/pods/{{}}:{METRICS_PORT}/proxy/debug/placements\n" in section


def test_every_check_that_mcs_check_runs_is_documented():
    rows = table(sections("operating.md", level=2)["Check an installation"])

    assert [[code(name), title] for name, title in rows] == [[c.name, c.title] for c in ALL_CHECKS]
