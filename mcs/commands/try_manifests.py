"""The work of ``mcs ask``: read manifests, and try their pods in the state at the log's end."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from pathlib import Path

import yaml

from mcs.app.log_source import LogSource, open_log
from mcs.commands.output import Output, echo_json
from mcs.commands.read_log import fold_shown
from mcs.errors import BadManifest, BadSettings
from mcs.kubernetes.pods.templates import pod_templates
from mcs.kubernetes.yaml_loading import load_documents
from mcs.log.reader import Ends
from mcs.log.starting_state import starting_state
from mcs.names import Keys
from mcs.planning.ask.trial import Answer, create_accounts, source_of, try_pods
from mcs.planning.ask.trial_view import answer_data, answer_view
from mcs.projections.state import State

WAITS, NEVER = 10, 11
MAX_BYTES = 3 * 1024 * 1024  # an API server takes no larger object


async def ask(
    source: LogSource, files: Sequence[str], *, namespace: str, cluster: str, as_json: bool
) -> int:
    """Print the answers; returns the exit code."""
    keys = Keys()
    documents = [each for file in files for each in _documents(file)]
    pod_templates(documents, namespace)  # refuse what has no pod before connecting
    async with open_log(source, name="mcs ask") as log:
        ends = await Ends.of(log)
        state = await starting_state(log, log.snapshots, ends, State, whole=False)
        await fold_shown(log, state, ends)
    answers, created_in = answered(state, documents, keys, namespace=namespace, cluster=cluster)
    if as_json:
        echo_json(answer_data(answers, created_in, keys))
    else:
        Output().print(answer_view(answers, created_in, keys))
    if not any(each.waiting for each in answers):
        return 0
    return WAITS if all(each.ever for each in answers) else NEVER


def answered(
    state: State, documents: Sequence[object], keys: Keys, *, namespace: str, cluster: str
) -> tuple[list[Answer], str]:
    """The answers for the pods of these documents, and in which cluster they would be created:
    ``cluster``, or the first one. Changes ``state``.

    Raises:
        BadManifest, BadGroup, BadQuantity, BadSettings.
    """
    templates = pod_templates(documents, namespace)
    created_in = source_of(state, cluster)
    create_accounts(state, documents, created_in, namespace)
    return try_pods(state, templates, created_in, keys), created_in


def documents_in(data: bytes, name: str) -> list[object]:
    """The documents of a YAML or JSON text, in any of its encodings; ``name``: for messages.

    Raises:
        BadManifest.
    """
    try:
        return load_documents(data)
    except BadManifest as error:
        raise BadManifest(f"{name}: {error}") from error
    except yaml.YAMLError as error:
        problem = " ".join(str(error).replace('in "<file>",', "at").split())
        raise BadManifest(f"{name} is not valid YAML: {problem}") from error


def _documents(file: str) -> list[object]:
    """The documents of a file. Raises BadSettings, BadManifest."""
    try:
        data = sys.stdin.buffer.read(MAX_BYTES + 1) if file == "-" else _read(Path(file))
    except OSError as error:
        raise BadSettings(f"{file} cannot be read: {error.strerror}") from error
    if len(data) > MAX_BYTES:
        raise BadSettings(f"{file} has more than {MAX_BYTES >> 20} MiB: ask about fewer objects")
    return documents_in(data, file)


def _read(path: Path) -> bytes:
    with path.open("rb") as file:
        return file.read(MAX_BYTES + 1)
