"""Every reader of YAML refuses input that expands beyond the limits, and accepts anchors."""

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

import mcs
from mcs.adapters.kubernetes.kubeconfig import Kubeconfig
from mcs.errors import BadManifest, BadSettings
from mcs.kubernetes.yaml_loading import YamlBudget, load_yaml_documents, parse_yaml_events
from mcs.planning.workloads.manifest_reader import ManifestReader


def chain(first, level, count):
    """Return YAML in which each line refers to the line before it, as `level` describes."""
    lines = (f"a{n}: &a{n} {level.replace('*', f'*a{n - 1}')}" for n in range(1, count))
    return "\n".join([f"a0: &a0 {first}", *lines])


TEN = ", ".join("*" * 10)
VALUES, DEPTH = "more than [0-9,]+ values", "more than 100 levels deep"
EXCESSIVE = {
    "aliases": (chain("[x]", f"[{TEN}]", 10), VALUES),
    "aliases of nothing": (chain("[]", f"[{TEN}]", 10), VALUES),
    "merge keys": (chain("{k: v}", f"{{<<: [{TEN}]}}", 7), VALUES),
    "aliases of a long string": (chain("x" * 100_000, f"[{TEN}]", 4), "more than 16 MiB"),
    "aliases of a long key": (chain(f"{{? {'x' * 100_000} : 1}}", f"[{TEN}]", 4), "16 MiB"),
    "recursive alias": ("a: &a [*a]", "refers to a value that contains the alias"),
    "recursive merge key": ("a: &a {b: {<<: *a}}", "refers to a value that contains the alias"),
    "nested lists": ("- " * 2000 + "x", DEPTH),
    "nested JSON": ('{"a":' * 2000 + "1" + "}" * 2000, DEPTH),
    "nested brackets": ("[" * 2000 + "]" * 2000, DEPTH),
    "nesting by aliases": (chain("[x]", "[*]", 200), DEPTH),
}
LONG_INTEGER = ("a: !!int 1" + ":1" * 1000, "more than 100 characters")


@pytest.mark.parametrize(("text", "limit"), EXCESSIVE.values(), ids=EXCESSIVE)
def test_the_error_for_a_manifest_that_exceeds_a_yaml_limit_names_the_line_and_the_limit(
    text, limit
):
    with pytest.raises(BadManifest, match=rf"job.yaml: line \d+: .*{limit}"):
        ManifestReader().read(text.encode(), "job.yaml")


@pytest.mark.parametrize(
    ("text", "limit"), [*EXCESSIVE.values(), LONG_INTEGER], ids=[*EXCESSIVE, "long integer"]
)
def test_a_kubeconfig_that_exceeds_a_yaml_limit_is_refused(tmp_path, text, limit):
    (tmp_path / "config").write_text(text)
    with pytest.raises(BadSettings, match=rf"config: line \d+: .*{limit}"):
        Kubeconfig(str(tmp_path / "config"))


@pytest.mark.parametrize(
    ("text", "limit"),
    [
        ("---\n" * 20_001, "more than 20,000 documents"),
        (f"---\napiVersion: v1\nkind: A\n{chain('[x]', f'[{TEN}]', 6)}\n" * 5, VALUES),
    ],
    ids=["documents", "values"],
)
def test_the_yaml_limits_apply_to_the_total_of_all_documents_in_a_file(text, limit):
    with pytest.raises(BadManifest, match=limit):
        ManifestReader().read(text.encode(), "job.yaml")


def test_the_limit_on_yaml_values_also_applies_without_aliases():
    assert list(parse_yaml_events(json.dumps([0] * 99).encode(), YamlBudget(100)))
    with pytest.raises(BadManifest, match="more than 100 values"):
        list(parse_yaml_events(json.dumps([0] * 100).encode(), YamlBudget(100)))


@pytest.mark.parametrize("value", ["!!bool maybe", "!!timestamp soon", "!!int ''", "2026-13-01"])
def test_an_invalid_value_is_reported_with_its_line(value):
    with pytest.raises(yaml.YAMLError, match=r"invalid \w+\s.* line 2"):
        load_yaml_documents(f"a: 1\nb: {value}".encode())


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
def test_ordinary_anchors_and_merge_keys_work(encoding):
    document = """
defaults: &defaults {image: &image busybox, env: [{name: A, value: b}], ports: [8080]}
containers:
- {<<: *defaults, name: main}
- {<<: [*defaults], name: sidecar, args: [*image]}
"""
    text = f"{document}---{document}---\n{'[' * 100}{']' * 100}"

    assert load_yaml_documents(text.encode(encoding)) == list(yaml.safe_load_all(text))


def test_mcs_ask_refuses_an_alias_bomb_in_a_pod_without_running_out_of_memory(tmp_path):
    aliases = chain("[x]", f"[{TEN}]", 10).replace("\n", "\n  ")
    pod = f"apiVersion: v1\nkind: Pod\nspec:\n  containers: [{{name: a}}]\n  {aliases}"
    log = Path(__file__).parents[1] / "planning" / "real_log"
    command = [sys.executable, "-m", "mcs", "ask", "--log", str(log), "-f", "-"]
    limited = ["sh", "-c", 'ulimit -v 2000000; OPENBLAS_NUM_THREADS=1 exec "$@"', "sh", *command]

    done = subprocess.run(limited, input=pod, capture_output=True, text=True, check=False)

    assert done.returncode > 0
    assert re.search(VALUES, done.stderr)


def test_only_the_yaml_loading_module_calls_the_yaml_parser():
    loads = re.compile(r"yaml\.(\w*load\w*|compose\w*|\w*Loader)\(|from yaml import")
    files = Path(mcs.__file__).parent.rglob("*.py")

    assert [file.name for file in files if loads.search(file.read_text())] == ["yaml_loading.py"]
