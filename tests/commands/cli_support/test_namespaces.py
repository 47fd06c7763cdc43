"""Without `-n`, a command uses the same namespace as kubectl."""

import pytest
import yaml

from mcs.commands.cli_support.namespaces import resolve_namespace


def write_kubeconfig(path, current, **namespaces):
    contexts = [{"name": name, "context": {"namespace": each}} for name, each in namespaces.items()]
    path.write_text(yaml.safe_dump({"current-context": current, "contexts": contexts}))
    return str(path)


def test_the_options_override_the_namespace_of_the_context(tmp_path, monkeypatch):
    monkeypatch.setenv("KUBECONFIG", write_kubeconfig(tmp_path / "a:b", "a", a="ml", b=1, c=None))

    assert resolve_namespace("") == "ml"
    assert resolve_namespace("", context="b") == "1"
    assert resolve_namespace("", context="c") == "default"
    assert resolve_namespace("web") == "web"
    assert resolve_namespace("web", all_namespaces=True) == ""


def test_the_first_kubeconfig_file_that_sets_a_value_wins(tmp_path, monkeypatch):
    first = write_kubeconfig(tmp_path / "first", "", a="first")
    second = write_kubeconfig(tmp_path / "second", "a", a="second", b="other")
    third = write_kubeconfig(tmp_path / "third", "b")
    monkeypatch.setenv("KUBECONFIG", f"{tmp_path}/missing:{first}:{second}:{third}")

    assert resolve_namespace("") == "first"
    assert resolve_namespace("", kubeconfig=second) == "second"


@pytest.mark.parametrize("content", [None, "", "[", "contexts: 3", "current-context: gone"])
def test_a_missing_or_invalid_kubeconfig_gives_the_default_namespace(tmp_path, content):
    if content is not None:
        (tmp_path / "config").write_text(content)

    assert resolve_namespace("", kubeconfig=str(tmp_path / "config")) == "default"
