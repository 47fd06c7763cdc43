"""Manifests are read as kubectl reads them."""

import json

import pytest

from mcs.errors import BadManifest
from mcs.planning.workloads import manifest_reader
from mcs.planning.workloads.manifest_reader import ManifestReader

HEAD = "apiVersion: example.com/v1\nkind: Thing\nmetadata: {name: a}\n"
THING = {"apiVersion": "example.com/v1", "kind": "Thing", "metadata": {"name": "a"}}
JSON = json.dumps(THING, indent="\t")
VALUES = {
    "=": "=",
    "<<": "<<",
    "y": True,
    "Off": False,
    "yEs": "yEs",
    "~": None,
    "'true'": "true",
    "2026-13-01": "2026-13-01",
    "2026-12-24T10:00:00Z": "2026-12-24T10:00:00Z",
    "22:22": "22:22",
    "0644": 420,
    "0o17": 15,
    "089": 89,
    "-0x1F": -31,
    "0b11": 3,
    "1_000": 1000,
    "1e3": 1000,
    "16.0": 16,
    ".5": 0.5,
    "1.2.3": "1.2.3",
    "12e45678": "12e45678",
    "100m": "100m",
    "!!str 1": "1",
    "!!int '7'": 7,
    "!!binary aGk=": "hi",
    "!Ref name": "name",
    "!custom {a: 1}": {"a": 1},
    "{a: 1, a: 2}": {"a": 2},
    "{80: http, on: push, 1.5: x}": {"80": "http", "true": "push", "1.5": "x"},
    "{<<: {a: 1, b: 1}, a: 2}": {"a": 2, "b": 1},
    "{a: 2, <<: {a: 1}}": {"a": 1},
    "{<<: [{a: 1}, {a: 2, b: 2}]}": {"a": 1, "b": 2},
    "{'<<': 1}": {"<<": 1},
    "[&x 1, *x, &x 2, *x]": [1, 1, 2, 2],
}


def read(text):
    return ManifestReader().read(text if isinstance(text, bytes) else text.encode(), "f.yaml")


@pytest.mark.parametrize(("text", "value"), VALUES.items(), ids=VALUES)
def test_a_yaml_value_is_converted_by_the_rules_of_kubectl(text, value):
    (item,) = read(f"{HEAD}spec: {text}")
    assert repr(item["spec"]) == repr(value)


@pytest.mark.parametrize(
    ("text", "count"),
    [
        (JSON + JSON + "\n" + JSON, 3),
        (f"{JSON}\n---\n{HEAD}---\n{JSON}", 3),
        ("{apiVersion: example.com/v1, kind: Thing, metadata: {name: a}}", 1),
        (f"---\n# Source: a.yaml\n---\n\n--- # next\n{HEAD}...\n---\nnull\n---\n", 1),
        (f"{HEAD}---\n{HEAD}".replace("\n", "\r\n").encode("utf-16"), 2),
        (f"\ufeff{JSON}".encode("utf-16-be"), 1),
        (f"\ufeff{HEAD}---\n\ufeff{HEAD}", 2),
        (f"# größer\n{HEAD}".encode("latin-1"), 1),
        (f"Pulled: example.com/chart:1\nDigest: sha256:00\n---\n{HEAD}", 1),
        (
            (
                "NAME: a\nLAST DEPLOYED: today\nSTATUS: pending-install\nHOOKS:\n"
                f"---\n{HEAD}MANIFEST:\n---\n{HEAD}\nNOTES:\n1. Run: kubectl get: {{\n---\nHave fun"
            ),
            2,
        ),
    ],
    ids=range(10),
)
def test_all_objects_of_a_stream_are_read(text, count):
    assert read(text) == [THING] * count


def test_json_escapes_and_numbers_are_read_as_in_go():
    text = JSON[:-1] + r', "spec": ["\ud83d\ude00 a\/b", "\ud83d", 16.0, 1e2]}'
    assert repr(read(text)[0]["spec"]) == repr(["\U0001f600 a/b", "\ufffd", 16, 100])


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (f"{HEAD}---\n{HEAD}spec: a: b", "not valid YAML or JSON: line 8, column 8"),
        (f"{HEAD}spec: .inf", "line 4, column 7: invalid number"),
        (f"{HEAD}spec: !!int x", "invalid int"),
        (f"{HEAD}spec: *a", "undefined anchor"),
        (f"{HEAD}spec: {{<<: 1}}", "needs a mapping"),
        (f"{HEAD}spec: {{{{ .Values.spec }}}}", "render it first"),
        (f"{HEAD}spec: \x1b", "control character"),
        (f'{HEAD}---\n{{\n"a": [1 2}}', "line 6: invalid JSON"),
        (f"{HEAD}---\nreplicaCount: 3", "line 5: the document has no apiVersion and no kind"),
        (f"[{JSON}]".replace("\t", ""), "not a Kubernetes object"),
        ("apiVersion: kustomize.config.k8s.io/v1beta1", "kubectl kustomize"),
        (HEAD.encode("utf-16-le"), "save it as UTF-8"),
        ('{"a":' * 101 + "1" + "}" * 101, "more than 100 levels"),
        ('{"a": [' + "0," * 1_000_000 + "0]}", "more than 1,000,000 values"),
        ("{}" * 20_001, "more than 20,000 documents"),
    ],
    ids=range(15),
)
def test_an_error_names_the_file_and_the_cause(text, message):
    with pytest.raises(BadManifest, match=rf"f\.yaml.*{message}"):
        read(text)


@pytest.mark.parametrize("text", [HEAD, JSON])
@pytest.mark.parametrize("limit", ["MAX_INPUT_BYTES", "MAX_INPUT_VALUES"])
def test_the_limits_apply_to_all_files_together(monkeypatch, text, limit):
    monkeypatch.setattr(manifest_reader, limit, len(text) if limit == "MAX_INPUT_BYTES" else 12)
    reader = ManifestReader()
    assert reader.read(text.encode(), "first") == [THING]
    with pytest.raises(BadManifest, match=r"second: .*the input has more than"):
        reader.read(text.encode(), "second")
