"""A fake credential plugin that prints a credential chosen by the test and counts its runs."""

import json

API = "client.authentication.k8s.io/v1"


class Plugin:
    """A plugin script in a folder. `user` is a kubeconfig user that runs it."""

    def __init__(self, folder, **status):
        self._folder = folder
        self.gives(**status)
        program = folder / "plugin"
        program.write_text(f"#!/bin/sh\necho x >> {folder}/runs\ncat {folder}/answer\n")
        program.chmod(0o755)
        self.user = {"exec": {"apiVersion": API, "command": str(program)}}

    def gives(self, **status):
        answer = {"apiVersion": API, "kind": "ExecCredential", "status": status}
        (self._folder / "answer").write_text(json.dumps(answer))

    @property
    def runs(self):
        return (self._folder / "runs").read_text().count("x")
