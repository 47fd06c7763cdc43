"""The messages with which a target requests the tokens of its delegates from their source.

A request is a list of proxy uids. It names neither an account nor an audience, because the source
takes both from the proxy. Agents of different versions exchange these messages, so the topic and
the names of the fields must not change.
"""

from __future__ import annotations

from typing import Final

import msgspec

TOKENS_TOPIC: Final = "tokens"
# The maximum number of pods in one request. The source needs an API request for each token.
BATCH_SIZE: Final = 50


class LentTokens(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A source's response for one pod.

    Attributes:
        files: The tokens and the CA certificate, by their key in the delegate's Secret.
        lifetime_s: The shortest lifetime of the tokens.
        error: Why the response has no files.
        is_refused: Whether the error lasts until someone changes the source's configuration.
    """

    files: dict[str, str] = {}
    lifetime_s: int = 0
    error: str = ""
    is_refused: bool = False

    def __repr__(self) -> str:
        """Omit the tokens, so that no log line or traceback can show them."""
        return f"LentTokens(files={sorted(self.files)}, error={self.error!r})"


response_decoder: Final = msgspec.msgpack.Decoder(list[LentTokens])
