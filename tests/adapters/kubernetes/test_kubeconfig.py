"""Tests that mcs reads every kubeconfig that kubectl reads, and explains why it rejects others."""

import codecs
import json
import os

import pytest
import yaml

from mcs.adapters.kubernetes.kubeconfig import Kubeconfig, save_tokens
from mcs.adapters.kubernetes.login import KubeconfigAuthenticator
from mcs.errors import BadSettings

TEXT = """\
apiVersion: v1
kind: Config
current-context: übung
contexts:
- name: übung
  context: {cluster: c, user: u, namespace: n}
clusters:
- name: c
  cluster: {server: 'https://api:6443', certificate-authority: ca.crt}
users:
- name: u
  user:
    password: 2020-01-01
    username: 0123
    token: null
    exec:
"""
ADMIN = "admin"


@pytest.fixture
def file(tmp_path):
    return tmp_path / "kubeconfig"


@pytest.mark.parametrize(
    "data",
    [
        TEXT.encode(),
        codecs.BOM_UTF8 + TEXT.encode(),
        # PowerShell's `>` operator writes this encoding.
        codecs.BOM_UTF16_LE + TEXT.replace("\n", "\r\n").encode("utf-16-le"),
        codecs.BOM_UTF16_BE + TEXT.encode("utf-16-be"),
        json.dumps(yaml.load(TEXT, yaml.BaseLoader) | {"users": None}).encode(),
        # kubectl reads only the first YAML document.
        f"---\n{TEXT}---\nkind: Other\n".encode(),
    ],
    ids=["utf-8", "mark", "powershell", "big-endian", "json", "documents"],
)
def test_kubeconfig_syntax_variants_that_kubectl_accepts_can_be_read(file, data):
    file.write_bytes(data)
    files = Kubeconfig(str(file))

    assert files.resolve_context(None) == "übung"
    (cluster,), users = files.config["clusters"].value, files.config["users"].value
    assert cluster["cluster"].value == {
        "server": "https://api:6443",
        "certificate-authority": str(file.parent / "ca.crt"),
    }
    assert [each["user"].value for each in users] in (
        [{"username": "0123", "password": "2020-01-01"}],
        [],
    )


@pytest.mark.parametrize(
    ("data", "words"),
    [
        (b"", "has no current context; available contexts: none"),
        (b"# later\n", "has no current context"),
        (b"[]", "has the wrong format: expected a YAML mapping"),
        (b"a: [", "is not valid YAML: check line"),
        (b"users:\n- token: *hidden\n", "is not valid YAML: check line 2"),
        (b"\x00", "is not a valid text file: save it as UTF-8"),
        (TEXT.encode("latin-1"), "is not a valid text file: save it as UTF-8"),
        # Without a byte order mark, kubectl cannot read UTF-16 either.
        (TEXT.encode("utf-16-le"), "is not"),
        (b"contexts: 7", r"got `str` - at `\$.contexts`"),
        (b"contexts: [{}]", "missing required field `name` - at"),
        (
            TEXT.replace("token: null", "token: [hidden]").encode(),
            r"got `array` - at `\$.users\[0\].user.token`",
        ),
        (TEXT.replace("'https://api:6443'", "''").encode(), "cluster 'c' has no server"),
    ],
)
def test_the_error_for_an_invalid_kubeconfig_does_not_quote_its_content(file, data, words):
    file.write_bytes(data)
    with pytest.raises(BadSettings, match=rf"kubeconfig {file}:? .*{words}") as refused:
        KubeconfigAuthenticator(Kubeconfig(str(file)), None)

    assert "hidden" not in str(refused.value)


def test_the_error_for_an_unreadable_kubeconfig_names_the_file(file):
    file.mkdir()
    with pytest.raises(BadSettings, match=f"kubeconfig {file} cannot be read: Is a directory"):
        Kubeconfig(str(file))


def test_kubeconfig_paths_may_contain_a_tilde_or_a_colon(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / "a:b").write_text(TEXT)
    assert Kubeconfig("~/a:b").list_names("contexts") == ("übung",)
    assert not Kubeconfig(os.pathsep.join(("~/absent", "~/a:b"))).paths
    (tmp_path / "c").write_text(TEXT.replace("übung", "c"))
    assert Kubeconfig(os.pathsep.join(("", "~/absent", "~/c", "~/c"))).list_names("contexts") == (
        "c",
    )


def test_a_kubeconfig_from_a_pipe_can_be_loaded_twice():
    """`mcs check --kubeconfig <(kind get kubeconfig)` loads its kubeconfig more than once."""
    reading, writing = os.pipe()
    os.write(writing, TEXT.encode())
    os.close(writing)
    try:
        for _ in range(2):
            assert Kubeconfig(f"/dev/fd/{reading}").list_names("contexts") == ("übung",)
    finally:
        os.close(reading)


def test_no_default_kubeconfig_is_found_without_a_home_directory(monkeypatch):
    monkeypatch.delenv("HOME")
    # OpenShift runs pods with a UID that has no passwd entry.
    monkeypatch.setattr(os, "getuid", lambda: 2**31 - 7)
    assert not Kubeconfig("~/.kube/config").paths


def test_saving_tokens_to_a_kubeconfig_preserves_its_other_content_symlinks_and_file_mode(
    file, tmp_path
):
    content = yaml.safe_load(TEXT) | {"extensions": [{"name": "x", "extension": {"port": 1}}]}
    content["users"][0]["user"] = {"auth-provider": {"name": "oidc", "config": {"id-token": "1"}}}
    linked = tmp_path / "linked"
    linked.write_text(yaml.safe_dump(content))
    linked.chmod(0o640)
    file.symlink_to(linked)
    save_tokens(str(file), "u", {"id-token": "2"})

    content["users"][0]["user"]["auth-provider"]["config"]["id-token"] = "2"
    assert yaml.safe_load(linked.read_text()) == content
    assert file.is_symlink()
    assert linked.stat().st_mode & 0o777 == 0o640
    assert len(list(tmp_path.iterdir())) == 2
