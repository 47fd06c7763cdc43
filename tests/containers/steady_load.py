"""Steady HTTP requests in both directions through the relays, with a local control.

The pods `local` and `remote` are servers. A client in the source requests both of them, and a
client in the target requests `local`. Each request opens a new connection, and none is retried.
"""

import contextlib
import logging

from mcs.kubernetes.pods.tolerations import NOT_READY_TAINT
from tests.containers.served_pods import (
    ECHO_PORT,
    KEYS,
    LIMIT_S,
    PODS,
    REMOTE,
    build_pod,
    build_server,
    build_service,
)
from tools.polling import eventually

# The arguments of `echo` are unquoted, so that the shell joins all output into one line.
_REQUESTS = """
while true; do
  for host in {hosts}; do
    echo $(date +%T) $host $(timeout 30 wget -qO- http://$host 2>&1)
  done
  sleep 0.2
done
"""
_SAMPLE_SIZE = 20

_logger = logging.getLogger(__name__)


class SteadyLoad:
    """The clients and servers of the load, given the control planes of a source and its target."""

    def __init__(self, source, target):
        self._source, self._target = source, target

    async def start(self):
        """Create the pods, and wait until the requests in all directions succeed."""
        await self._source.apply(
            [
                build_service("local"),
                build_service("remote", 80, ECHO_PORT),
                build_pod("local", build_server("local", {})),
                build_pod("remote", build_server("remote")),
                _build_client("local-load", {}, "local remote"),
                _build_client("remote-load", REMOTE, "local"),
            ]
        )
        pods = [f"pod/{name}" for name in ("local", "remote", "local-load", "remote-load")]
        await self._source.kubectl("wait", *pods, "--for=condition=Ready", "--timeout=4m")
        await self.wait_until_requests_succeed()

    async def wait_until_requests_succeed(self):
        """Wait until the latest requests of both clients are new, and have all succeeded."""
        before = await self._wait_for_more_requests(await self._read_logs())
        await eventually(
            self._read_logs,
            accept=lambda logs: not any(_list_failures(log[-_SAMPLE_SIZE:]) for log in logs),
            details=lambda: str([log[-_SAMPLE_SIZE:] for log in before]),
            timeout_s=LIMIT_S,
            interval_s=2,
        )

    @contextlib.asynccontextmanager
    async def record_failures(self):
        """Yield a list, and add the failed requests to it at the end of the `with` block."""
        before, failures = await self._read_logs(), []
        yield failures
        after = await self._wait_for_more_requests(await self._read_logs())
        for client, old, new in zip(("local-load", "remote-load"), before, after, strict=True):
            failed = _list_failures(new[len(old) :])
            _logger.info("%s: %d of %d requests failed", client, len(failed), len(new) - len(old))
            failures += [f"{client}: {line}" for line in failed]

    @contextlib.asynccontextmanager
    async def expect_no_failures(self):
        """Check that no request fails during the `with` block."""
        async with self.record_failures() as failures:
            yield
        assert not failures, "\n".join(failures)

    async def _wait_for_more_requests(self, before):
        return await eventually(
            self._read_logs,
            accept=lambda logs: all(
                len(new) >= len(old) + _SAMPLE_SIZE for old, new in zip(before, logs, strict=True)
            ),
            timeout_s=LIMIT_S,
            interval_s=2,
        )

    async def _read_logs(self):
        # `kubectl logs` for a remote pod needs both agents, so read the log in the target.
        selector = f"labelSelector=app%3Dremote-load,{KEYS.proxy_uid_label}"
        [delegate] = await self._target.api.items(f"{PODS}?{selector}")
        pods = (self._source, "local-load"), (self._target, delegate["metadata"]["name"])
        return [(await plane.kubectl("logs", name)).splitlines() for plane, name in pods]


def _build_client(name, annotations, hosts):
    template = build_server(name, annotations)
    template["spec"]["containers"][0]["args"] = ["sh", "-c", _REQUESTS.format(hosts=hosts)]
    # The client has no stand-in, so it would otherwise be evicted from a lost cluster.
    toleration = {"key": NOT_READY_TAINT, "operator": "Exists", "effect": "NoExecute"}
    template["spec"]["tolerations"] = [toleration]
    return build_pod(name, template)


def _list_failures(lines):
    """Return the lines in which the response is not the name of the requested server."""
    return [line for line in lines if line.split()[1:] not in (["local"] * 2, ["remote"] * 2)]
