"""The scoring policies by name, and the parser of the `--score` option.

Examples:
    most-replicas
    prefer:c1,c2
    2*most-replicas+spread      weights are integers from 1 to 1000, and the default is 1
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Final

from mcs.decisions.policies.auto import Auto
from mcs.decisions.policies.binpack import Binpack
from mcs.decisions.policies.candidates import Scoring
from mcs.decisions.policies.cheapest import Cheapest
from mcs.decisions.policies.most_replicas import MostReplicas
from mcs.decisions.policies.prefer import Prefer
from mcs.decisions.policies.prefer_home import PreferHome
from mcs.decisions.policies.spread import Spread
from mcs.decisions.policies.weighted import WeightedSumPolicy
from mcs.errors import BadSettings

PLAIN: Final[Mapping[str, Scoring]] = {
    "auto": Auto(),
    "binpack": Binpack(),
    "cheapest": Cheapest(),
    "most-replicas": MostReplicas(),
    "prefer-home": PreferHome(),
    "spread": Spread(),
}
"""The policies that take no argument, by name."""

ARGUED: Final[Mapping[str, Callable[[str], Scoring]]] = {"prefer": Prefer.parse}
"""The parsers of the policies that are written as `name:argument`, by name.

A parser raises `BadSettings` for an invalid argument.
"""

FORMS: Final = (*PLAIN, "prefer:CLUSTER,CLUSTER,…")
"""The syntax of each policy, for help texts and error messages."""

MAX_WEIGHT: Final = 1000
MAX_PARTS: Final = 16

_PART: Final = re.compile(r"(?:([0-9]{1,4})\s*\*\s*)?([a-z][a-z-]*)(?::(.*))?")


@lru_cache(maxsize=64)
def parse_scoring_policy(text: str) -> Scoring:
    """Parse the name of a scoring policy, or a weighted sum such as `2*most-replicas+spread`.

    Raises:
        BadSettings: The text is invalid. The message names the invalid part.
    """
    parts = tuple(_parse_part(each.strip()) for each in text.split("+"))
    if len(parts) > MAX_PARTS:
        raise BadSettings(f"{text!r} blends {len(parts)} policies, but the limit is {MAX_PARTS}")
    return parts[0][1] if len(parts) == 1 else WeightedSumPolicy(parts)


def is_known_scoring_policy(text: str) -> bool:
    """Return whether this version of mcs supports the scoring policy named by `text`."""
    try:
        parse_scoring_policy(text)
    except BadSettings:
        return False
    return True


def parse_policy_or_default(text: str) -> Scoring:
    """Parse a policy name from the log, and fall back to `most-replicas` if it is unknown.

    The fallback never affects a decision. A scheduler activates its own policy first, and `mcs
    verify` skips cycles under an unknown policy. Only readers such as `mcs why` show the fallback's
    scores.
    """
    return parse_scoring_policy(text) if is_known_scoring_policy(text) else PLAIN["most-replicas"]


def _parse_part(text: str) -> tuple[int, Scoring]:
    match = _PART.fullmatch(text)
    if match is None:
        raise BadSettings(f"{text!r} is not a valid policy: {_describe_choices()}")
    weight, word, argument = match.groups()
    if weight is not None and not 1 <= int(weight) <= MAX_WEIGHT:
        raise BadSettings(f"{text!r}: a weight must be an integer from 1 to {MAX_WEIGHT}")
    return int(weight or 1), _build_policy(word, argument)


def _build_policy(word: str, argument: str | None) -> Scoring:
    if word in ARGUED:
        return ARGUED[word](argument or "")
    if word not in PLAIN:
        raise BadSettings(f"there is no policy {word!r}: {_describe_choices()}")
    if argument is not None:
        raise BadSettings(f"policy {word!r} takes no argument, but got {argument!r}")
    return PLAIN[word]


def _describe_choices() -> str:
    return f"use one of {', '.join(FORMS)}, or a blend such as 2*most-replicas+spread"


# Earlier releases used these names, which must stay importable.
known = is_known_scoring_policy
recorded = parse_policy_or_default
scoring = parse_scoring_policy
