"""Execution of the credential plugins that a kubeconfig names under `exec`.

kubernetes_asyncio parses a plugin's arguments and environment. Its `run` method is replaced here,
because it hides the plugin's prompts from the user, passes no cluster information and has no
timeout. See client-go's `plugin/pkg/client/auth/exec` and
https://kubernetes.io/docs/reference/access-authn-authz/authentication/#client-go-credential-plugins
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import sys
from collections.abc import Mapping
from datetime import datetime
from typing import Any, Final

import msgspec
from kubernetes_asyncio.config.exec_provider import ExecProvider
from kubernetes_asyncio.config.kube_config import ConfigNode

from mcs.errors import BadSettings

# This is the time limit for running a credential plugin. It does not apply to interactive plugins,
# which might be waiting for user input.
TIMEOUT_S: Final = 60.0
# An error message quotes at most this many bytes from the end of the plugin's standard error.
_MAX_QUOTED_BYTES: Final = 1000


class ExecCredentialStatus(msgspec.Struct, rename="camel", kw_only=True):
    """The token or PEM client certificate that a plugin returns, with its expiry time."""

    token: str | None = None
    client_certificate_data: str | None = None
    client_key_data: str | None = None
    expiration_timestamp: datetime | None = None


class _ExecCredential(msgspec.Struct, rename="camel", kw_only=True):
    api_version: str
    status: ExecCredentialStatus | None = None


class CredentialPlugin(ExecProvider):
    """A client-go credential plugin from a kubeconfig.

    Args:
        config: The `exec` section of the kubeconfig user.
        cluster: Information about the API server. The plugin receives it only if
            `provideClusterInfo` is set.
    """

    def __init__(self, config: ConfigNode, cluster: Mapping[str, Any]) -> None:
        super().__init__(config)
        self._name = f"the credential plugin {self.args[0]}"
        self._cluster = cluster if config.safe_get("provideClusterInfo") else {}
        self._mode = config.safe_get("interactiveMode")
        self._hint = config.safe_get("installHint") or "install it, or correct PATH"

    async def run(self, _previous: str | None = None) -> ExecCredentialStatus:
        """Run the plugin, and return the credential that it prints.

        Raises:
            BadSettings: The plugin is missing, fails, times out, or prints no valid credential.
        """
        terminal = sys.stdin is not None and sys.stdin.isatty()
        if self._mode == "Always" and not terminal:
            raise BadSettings(
                f"{self._name} is interactive, but there is no terminal: run the command in a "
                "terminal, or use non-interactive credentials"
            )
        interactive = terminal and self._mode != "Never"
        spec = {"interactive": interactive, **({"cluster": self._cluster} if self._cluster else {})}
        exec_info = {"kind": "ExecCredential", "apiVersion": self.api_version, "spec": spec}
        self.env["KUBERNETES_EXEC_INFO"] = msgspec.json.encode(exec_info).decode()
        try:
            response = msgspec.json.decode(
                await self._run_process(interactive=interactive), type=_ExecCredential
            )
        except (msgspec.DecodeError, UnicodeDecodeError):
            # Do not quote the plugin's output or chain the original exception, because both might
            # contain a token.
            raise BadSettings(
                f"{self._name} did not print a valid ExecCredential: run it manually to see its "
                "output"
            ) from None
        if response.api_version != self.api_version:
            raise BadSettings(
                f"{self._name} returned apiVersion {response.api_version}, but the kubeconfig "
                f"expects {self.api_version}: change apiVersion in the kubeconfig"
            )
        credential = response.status or ExecCredentialStatus()
        if not credential.token and not (
            credential.client_certificate_data and credential.client_key_data
        ):
            raise BadSettings(
                f"{self._name} returned neither a token nor a client certificate with its key"
            )
        return credential

    async def _run_process(self, *, interactive: bool) -> bytes:
        try:
            process = await asyncio.create_subprocess_exec(
                *self.args,
                env=self.env,
                stdin=None if interactive else asyncio.subprocess.DEVNULL,
                stdout=asyncio.subprocess.PIPE,
                stderr=None if interactive else asyncio.subprocess.PIPE,
                # A separate session allows killing the plugin together with its child processes.
                start_new_session=not interactive,
            )
        except OSError as error:
            raise BadSettings(
                f"{self._name} cannot be started ({error.strerror}): "
                f"{' '.join(str(self._hint).split())}"
            ) from error
        try:
            async with asyncio.timeout(None if interactive else TIMEOUT_S):
                output, errors = await process.communicate()
        except BaseException as error:
            with contextlib.suppress(ProcessLookupError):
                if interactive:
                    process.kill()
                else:
                    os.killpg(process.pid, signal.SIGKILL)
            await process.communicate()
            if isinstance(error, TimeoutError):
                raise BadSettings(f"{self._name} did not finish within {TIMEOUT_S:g} s") from error
            raise
        if process.returncode:
            error_text = " ".join(
                (errors or b"")[-_MAX_QUOTED_BYTES:].decode(errors="replace").split()
            )
            raise BadSettings(
                f"{self._name} failed with exit code {process.returncode}: "
                f"{error_text or 'see its output above'}"
            )
        return output
