"""Writes kubeconfig files, and makes a client check its credentials again."""

import base64
import json


def written(folder, user=None, *, name="main", current="main", **cluster):
    """Write a kubeconfig whose context, cluster and user are called `name`, and return its path."""
    folder.mkdir(exist_ok=True)
    file = folder / "kubeconfig"
    content = {
        "current-context": current,
        "contexts": [
            {"name": name, "context": {"cluster": name, "user": name}},
            {"name": "lost", "context": {"cluster": "nowhere", "user": name}},
        ],
        "clusters": [{"name": name, "cluster": {"server": f"http://{name}:1/", **cluster}}],
        "users": [{"name": name, "user": user or {}}],
    }
    file.write_text(json.dumps(content))
    return str(file)


def b64(data):
    return base64.b64encode(data).decode()


def a_minute_later(client):
    client.configuration.refresh_api_key_hook.__self__._next_check_s = 0.0
