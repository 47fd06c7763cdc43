"""The rules for the code's structure: layers, the pure core, entry points and size limits."""

import ast
import graphlib
import re
import sys
import tomllib
from collections import defaultdict
from pathlib import Path

import pytest

from mcs.cli import mcs_group
from mcs.projections.state import State

ROOT = Path(__file__).parents[1]
LAYERS = [
    {"errors", "stand_in"},
    {"names", "quantities", "accelerators", "durations"},
    {"events"},
    {"kubernetes"},
    {"networking"},
    {"admission"},
    {"projections"},
    {"decisions"},
    {"lifecycle"},
    {"ports"},
    {"settings"},
    {"deployment"},
    {"text"},
    {"adapters", "runtime"},
    {"log"},
    {"tunnel"},
    {"scheduler", "agent", "relay", "planning"},
    {"query"},
    {"testing"},
    {"demo"},
    {"app"},
    {"history", "install", "ui"},
    {"commands"},
    {"cli"},
    {"__main__"},
]
"""Each package may import only the packages in earlier rows."""
USE_PORTS_ONLY = (
    *("mcs.runtime", "mcs.log", "mcs.scheduler", "mcs.agent", "mcs.planning", "mcs.query"),
    *("mcs.tunnel", "mcs.relay", "mcs.install.checks"),
)
PURE = (
    *("mcs.errors", "mcs.names", "mcs.quantities", "mcs.events", "mcs.kubernetes"),
    *("mcs.projections", "mcs.decisions", "mcs.install.checks"),
    *("mcs.networking", "mcs.admission", "mcs.lifecycle", "mcs.planning.workloads"),
)
PURE_IMPORTS = {"msgspec", "numpy", "sortedcontainers", "yaml"}
IMPURE_STDLIB = {
    *("asyncio", "datetime", "os", "pathlib", "random", "secrets", "socket", "ssl", "subprocess"),
    *("tempfile", "threading", "time", "uuid", "logging", "locale"),
}
OWNED = {
    **dict.fromkeys(
        ("nats", "kubernetes_asyncio", "python_socks", "opentelemetry", "pyarrow"), ("adapters",)
    ),
    "aiohttp": ("adapters", "ui"),
    "dns": ("relay",),
    "click": ("commands", "cli"),
}
"""The only packages that may import each of these libraries."""
IMPORTED_AS = {"dnspython": "dns", "nats-py": "nats", "pyyaml": "yaml"}
COLLECTORS = ROOT / "mcs/install/checks/collectors"
"""The only part of the checks that does I/O: it collects the facts to check."""
MAY_FOLD_THE_LOG = ("mcs.log", "mcs.query", "mcs.scheduler.rehearsal")
"""All other code reads the log through `History`."""
FOLDING_FUNCTIONS = {"mcs.log.reader.fold", "mcs.log.starting_state.load_starting_state"}
COMMANDS = ROOT / "mcs/commands"
LINES_MAX = 500
FUNCTION_LINES_MAX = 60
FORBIDDEN_WORDS = ("FIXME", "XXX", "TODO")
VAGUE = {"utils", "helpers", "common", "base", "misc"}

FILES = sorted((ROOT / "mcs").rglob("*.py"))
SIMULATOR = sorted((ROOT / "simulator").rglob("*.py"))
ALONE = ("simulator.checkers", "simulator.nats")
"""Parts that import nothing else of the simulator."""
TESTS_AND_TOOLS = sorted([*(ROOT / "tests").rglob("*.py"), *(ROOT / "tools").rglob("*.py")])
POLLING = ROOT / "tools/polling.py"
WAITER_NAME = re.compile(r"_*(wait_until|(until|eventually)(_.*)?)")
LOOPS_THAT_MAY_SLEEP = {
    # These programs run in a container or in another environment, and cannot import `tools`.
    "tests/containers/ring.py",
    "tests/controllers/airflow_parts.py",
    # These loops do periodic work in the background until they are stopped.
    "tests/control_planes/pod_recorder.py",
    "tools/cluster/load_balancer.py",
    # This loop advances virtual time to a computed moment.
    "tests/scenarios/federation.py",
}


def layer_of(path):
    parts = path.relative_to(ROOT / "mcs").with_suffix("").parts
    return parts[0]


def rank(layer):
    return next((i for i, layers in enumerate(LAYERS) if layer in layers), None)


def imports(tree):
    """Yield the dotted name of every imported module and of every name imported from one."""
    for found in ast.walk(tree):
        if isinstance(found, ast.Import):
            yield from (alias.name for alias in found.names)
        elif isinstance(found, ast.ImportFrom):
            assert found.level == 0, "imports are absolute"
            yield found.module
            yield from (f"{found.module}.{alias.name}" for alias in found.names)


@pytest.fixture(scope="module")
def trees():
    return {path: ast.parse(path.read_text()) for path in FILES}


def name_of(path):
    return str(path.relative_to(ROOT))


def module_of(path):
    return ".".join(path.relative_to(ROOT).with_suffix("").parts)


def test_packages_import_only_from_lower_architecture_layers(trees):
    wrong = []
    for path, tree in trees.items():
        here = layer_of(path)
        if here == "__init__":
            continue
        assert rank(here) is not None, f"{name_of(path)} is in no layer"
        for module in imports(tree):
            parts = module.split(".")
            if parts[0] != "mcs" or len(parts) < 2 or rank(parts[1]) is None:
                continue
            there = parts[1]
            if there != here and rank(there) >= rank(here):
                wrong.append(f"{name_of(path)} imports {module}")

    assert wrong == []


def test_control_loops_and_queries_use_ports_instead_of_adapters(trees):
    wrong = [
        f"{name_of(path)} imports {module}"
        for path, tree in trees.items()
        if module_of(path).startswith(USE_PORTS_ONLY)
        for module in imports(tree)
        if module.startswith("mcs.adapters")
    ]

    assert wrong == []


def find_cycle(imported_by_module):
    """Return an import cycle among the files and subfolders of one folder, or None.

    A subfolder counts as a single node, so two folders must not import each other even if no two
    of their files do.
    """
    graph = defaultdict(set)
    for module, imported in imported_by_module.items():
        for other in imported & imported_by_module.keys():
            pairs = zip(module.split("."), other.split("."), strict=False)
            depth = next((i + 1 for i, (left, right) in enumerate(pairs) if left != right), 0)
            if depth:
                graph[".".join(module.split(".")[:depth])].add(".".join(other.split(".")[:depth]))
    try:
        graphlib.TopologicalSorter(graph).prepare()
    except graphlib.CycleError as error:
        return error.args[1]
    return None


def test_there_are_no_import_cycles(trees):
    imported = {module_of(path): set(imports(tree)) for path, tree in trees.items()}

    assert find_cycle(imported) is None


def test_an_import_cycle_between_two_packages_is_detected():
    imported = {"p.a.one": {"p.b.one"}, "p.b.one": set(), "p.b.two": {"p.a.two"}, "p.a.two": set()}

    assert set(find_cycle(imported)) == {"p.a", "p.b"}


def test_the_core_uses_no_io_clock_or_randomness(trees):
    wrong = []
    for path, tree in trees.items():
        if not module_of(path).startswith(PURE) or COLLECTORS in path.parents:
            continue
        for module in imports(tree):
            root = module.split(".")[0]
            known = root in sys.stdlib_module_names - IMPURE_STDLIB
            if not known and root not in PURE_IMPORTS | {"mcs"}:
                wrong.append(f"{name_of(path)} imports {module}")
        wrong += [
            f"{name_of(path)}:{found.lineno} is async"
            for found in ast.walk(tree)
            if isinstance(found, ast.AsyncFunctionDef | ast.Await | ast.AsyncFor | ast.AsyncWith)
        ]

    assert wrong == []


def test_each_third_party_library_is_imported_only_by_the_packages_allowed_to_use_it(trees):
    wrong = [
        f"{name_of(path)} imports {module}"
        for path, tree in trees.items()
        for module in imports(tree)
        if layer_of(path) not in OWNED.get(module.split(".")[0], [layer_of(path)])
    ]

    assert wrong == []


def test_the_product_does_not_import_the_simulator(trees):
    wrong = [
        f"{name_of(path)} imports {module}"
        for path, tree in trees.items()
        for module in imports(tree)
        if module.split(".")[0] == "simulator"
    ]

    assert wrong == []


def test_only_the_product_is_in_the_wheel():
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())

    assert project["tool"]["hatch"]["build"]["targets"]["wheel"]["packages"] == ["mcs"]


def test_checkers_and_the_nats_server_do_not_import_the_rest_of_the_simulator():
    wrong = [
        f"{name_of(path)} imports {module}"
        for path in SIMULATOR
        for part in ALONE
        if module_of(path).startswith(part)
        for module in imports(ast.parse(path.read_text()))
        if module.startswith("simulator") and not module.startswith(part)
    ]

    assert wrong == []


def test_the_simulators_plan_generators_do_not_import_the_product():
    """The scenario that a seed generates must not change when the product does."""
    wrong = [
        f"{name_of(path)} imports {module}"
        for path in SIMULATOR
        if path.stem in {"plan_item", "hotspots"} or path.stem.endswith(("plan", "_generator"))
        for module in imports(ast.parse(path.read_text()))
        if module.split(".")[0] == "mcs"
    ]

    assert wrong == []


def test_every_dependency_is_used(trees):
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    named = {re.match(r"[\w-]+", each).group() for each in project["dependencies"]}
    used = {module.split(".")[0] for tree in trees.values() for module in imports(tree)}

    missing = {name for name in named if IMPORTED_AS.get(name, name.replace("-", "_")) not in used}
    assert missing == set()


def find_docstring_lines(tree):
    """Return the numbers of all lines in docstrings, including those of constants and fields."""
    return {
        number
        for node in ast.walk(tree)
        if isinstance(node, ast.Expr)
        and isinstance(node.value, ast.Constant)
        and isinstance(node.value.value, str)
        for number in range(node.lineno, node.end_lineno + 1)
    }


def measure_sizes(source):
    """Return the lines of a file, and the name and lines of each function, without docstrings."""
    tree = ast.parse(source)
    docstrings = find_docstring_lines(tree)
    functions = [
        (node.name, len(set(range(node.lineno, node.end_lineno + 1)) - docstrings))
        for node in ast.walk(tree)
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
    ]
    return len(source.splitlines()) - len(docstrings), functions


def test_files_and_functions_stay_within_the_size_limits():
    wrong = []
    for path in (*FILES, *SIMULATOR):
        lines, functions = measure_sizes(path.read_text())
        if lines > LINES_MAX:
            wrong.append(f"{name_of(path)} has {lines} lines")
        wrong += [
            f"{name_of(path)}:{name} has {length} lines"
            for name, length in functions
            if length > FUNCTION_LINES_MAX
        ]

    assert wrong == []


def test_docstrings_do_not_count_towards_the_size_limits():
    source = '"""Module."""\nA = 1\n"""Constant."""\ndef f():\n  """One.\n\n  Two."""\n  return 1\n'

    assert measure_sizes(source) == (3, [("f", 2)])


def test_only_the_allowed_modules_import_the_functions_that_fold_the_log(trees):
    wrong = [
        f"{name_of(path)} imports {name}"
        for path, tree in trees.items()
        if not module_of(path).startswith(MAY_FOLD_THE_LOG)
        for name in FOLDING_FUNCTIONS.intersection(imports(tree))
    ]

    assert wrong == []


def find_state_extensions(source, private_methods):
    """Return the lines that subclass `State`, or that replace one of its private methods."""
    lines = []
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.ClassDef):
            is_extension = any(ast.unparse(b).rpartition(".")[2] == "State" for b in node.bases)
        elif isinstance(node, ast.Attribute):
            is_state = ast.unparse(node.value).lower().endswith("state")
            is_extension = is_state and node.attr in private_methods and type(node.ctx) is ast.Store
        elif isinstance(node, ast.Call) and ast.unparse(node.func).endswith("setattr"):
            target, name, *_ = [*map(ast.unparse, node.args), "", ""]
            is_extension = target.lower().endswith("state") and name.strip("'") in private_methods
        else:
            is_extension = False
        if is_extension:
            lines.append(node.lineno)
    return lines


def test_nothing_subclasses_state_or_replaces_its_private_methods():
    private_methods = {name for name in vars(State) if re.match("_[a-z]", name)}
    sources = {
        name_of(path): path.read_text()
        for path in (*FILES, *SIMULATOR, *TESTS_AND_TOOLS, *(ROOT / "bench").rglob("*.py"))
    }

    wrong = {
        name: lines
        for name, source in sources.items()
        if "State" in source and (lines := find_state_extensions(source, private_methods))
    }
    assert wrong == {}, "use a Listener to follow a state"


@pytest.mark.parametrize(
    "source",
    [
        "class Tracing(State): ...",
        "world.state._admit = admit",
        "monkeypatch.setattr(State, '_admit', admit)",
    ],
)
def test_code_that_subclasses_state_or_replaces_its_private_methods_is_detected(source):
    assert find_state_extensions(source, {"_admit"}) == [1]


def test_each_command_has_one_file_that_is_named_after_it():
    names = mcs_group.list_commands(None)
    entries = {path.name for path in COMMANDS.iterdir() if not path.name.startswith("__")}

    assert entries == {"cli_support", *(f"{name.replace('-', '_')}.py" for name in names)}
    assert [mcs_group.get_command(None, name).name for name in names] == names


def test_commands_share_code_only_through_cli_support(trees):
    wrong = [
        f"{name_of(path)} imports {module}"
        for path, tree in trees.items()
        if COMMANDS in path.parents
        for module in imports(tree)
        if module.startswith("mcs.commands") and not module.startswith("mcs.commands.cli_support")
    ]

    assert wrong == []


def test_modules_have_a_docstring_a_specific_name_and_no_todo_markers(trees):
    wrong = [name_of(path) for path, tree in trees.items() if not ast.get_docstring(tree)]
    wrong += [name_of(path) for path in FILES if path.stem in VAGUE]
    wrong += [
        f"{name_of(path)} says {word}"
        for path in FILES
        for word in FORBIDDEN_WORDS
        if word in path.read_text()
    ]

    assert wrong == []


def test_the_paths_of_tests_mirror_the_modules():
    """A test file has the path of its module or package, with an optional suffix."""
    wrong = []
    for test in sorted((ROOT / "tests").glob("*/**/test_*.py")):
        parts = test.relative_to(ROOT / "tests").parts[:-1]
        folder = ROOT.joinpath(*parts) if parts[0] == "simulator" else ROOT.joinpath("mcs", *parts)
        modules = {each.stem for each in folder.iterdir()} if folder.is_dir() else set()
        stem = test.stem.removeprefix("test_")
        if modules and not any(f"{stem}_".startswith(f"{module}_") for module in modules):
            wrong.append(str(test.relative_to(ROOT)))

    assert wrong == []


def find_imported_test_modules(source):
    """Return the imported names that refer to a test module or to something inside it."""
    return [name for name in imports(ast.parse(source)) if re.match(r"tests\b.*\.test_", name)]


def test_no_module_imports_a_test_module():
    wrong = [
        f"{name_of(path)} imports {name}"
        for path in TESTS_AND_TOOLS
        for name in find_imported_test_modules(path.read_text())
    ]

    assert wrong == [], "move shared fixtures to tests/support"


@pytest.mark.parametrize(
    "source",
    [
        "from tests.agent.test_agent import Federation",
        "from tests import test_cli",
        "def run(): import tests.agent.test_agent",
    ],
)
def test_an_import_of_a_test_module_is_detected(source):
    assert find_imported_test_modules(source)


def is_polling_loop(node):
    """Return whether the node is a loop that waits for a condition, with sleeps or a deadline."""
    if not isinstance(node, ast.While | ast.For):
        return False
    inside = list(ast.walk(node))
    calls = [ast.unparse(each.func) for each in inside if isinstance(each, ast.Call)]
    has_condition = isinstance(node, ast.While) and not isinstance(
        node.test, ast.Constant | ast.NamedExpr
    )
    has_exit = any(isinstance(each, ast.Return | ast.Break) for each in inside)
    comparisons = [ast.unparse(each) for each in inside if isinstance(each, ast.Compare)]
    sleeps = any(call.endswith("sleep") for call in calls)
    has_deadline = any("time.monotonic()" in each for each in comparisons)
    return (sleeps or has_deadline) and (has_condition or has_exit)


def find_waiters(source):
    """Return the line numbers of polling loops, and of functions that are named like waiters."""
    return [
        node.lineno
        for node in ast.walk(ast.parse(source))
        if is_polling_loop(node)
        or (
            isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
            and WAITER_NAME.fullmatch(node.name)
        )
    ]


def test_tests_and_tools_poll_only_through_the_shared_polling_helper():
    waiters = {
        name_of(path): lines
        for path in TESTS_AND_TOOLS
        if path != POLLING and (lines := find_waiters(path.read_text()))
    }

    private = {name: lines for name, lines in waiters.items() if name not in LOOPS_THAT_MAY_SLEEP}
    assert private == {}, "use tools.polling.eventually to wait at these lines"
    assert waiters.keys() >= LOOPS_THAT_MAY_SLEEP, "remove the exemptions that are no longer needed"


@pytest.mark.parametrize(
    "source",
    [
        "async def until(condition): ...",
        "def _eventually_ready(): ...",
        "while not ready(): time.sleep(1)",
        "while not ready(): assert time.monotonic() < deadline",
        "while True:\n  if ready(): break\n  await asyncio.sleep(1)",
        "for _ in range(9):\n  if ready(): return\n  await clock.sleep(1)",
    ],
)
def test_the_architecture_check_detects_a_custom_polling_loop(source):
    assert find_waiters(source) == [1]


DECODER, PATCHES, WRITER = "kubernetes.pod_state", "lifecycle.gate", "agent.pod_state_writer"
# Admission sets the first marks and protects them, and the other two modules remove the marks
# from the manifest that a target receives.
MAY_NAME_MARKS = (
    *("names", DECODER, PATCHES, WRITER),
    *("admission.", "kubernetes.pods.proxy", "kubernetes.pods.user_pod"),
)


@pytest.mark.parametrize(
    ("pattern", "allowed"),
    [
        # A label selector lists the held pods without decoding the label.
        (r"(?<!labels=keys)\.hold_label|\.placement_annotation|_waiting_mark\(", MAY_NAME_MARKS),
        # The release of a proxy is part of a status patch, which the writer sends.
        (r"\.proxy_finalizer", (*MAY_NAME_MARKS, "lifecycle.proxy_status", "install.uninstall")),
        # These modules only separate the gates of other controllers from the gate of mcs.
        (r"\bGATE\b", (*MAY_NAME_MARKS, "kubernetes.pods.constraints", "projections.proxy")),
        (r"lifecycle\.gate import|lifecycle import .*\bgate\b", (WRITER,)),
        # A hold is verified with a dry run, and the kubelet binds only pods that are not elected.
        (
            '"binding"',
            (WRITER, "agent.holds.verifier", "agent.virtual_nodes.kubelet", "testing."),
        ),
    ],
)
def test_one_module_decodes_the_marks_of_a_pod_and_one_module_changes_them(pattern, allowed):
    users = (module_of(path) for path in FILES if re.search(pattern, path.read_text()))

    assert [name for name in users if not name.removeprefix("mcs.").startswith(allowed)] == []
