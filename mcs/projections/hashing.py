"""Computes 128-bit hashes of many table rows at once with numpy.

These hashes only detect that two replays differ. They need not resist forgery, because BLAKE2b
protects the log itself. The finalizer of SplitMix64 is therefore enough, at a hundredth of the cost
(Steele, Lea and Flood, "Fast splittable pseudorandom number generators", 2014).

A hash consists of two 64-bit lanes, and all arithmetic is modulo 2**64. Recorded digests depend on
every detail of this module.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from typing import Final

import numpy as np
import numpy.typing as npt

HashArray = npt.NDArray[np.uint64]
"""An array of hashes with shape (n, 2), in which each row holds the two lanes of one hash."""

MAX_DIRECT_BYTES: Final = 64
"""The most bytes of a text that are hashed directly. A longer text is replaced by its digest."""

_WORD: Final = 8
# The hash function multiplies 64-bit values by these seeds. The seeds must be odd, because
# multiplication by an odd number never maps two different 64-bit values to the same result.
_SEEDS: Final = np.array([0x9E3779B97F4A7C15, 0xC2B2AE3D27D4EB4F], np.uint64)
_SHIFTS: Final = (np.uint64(30), np.uint64(27), np.uint64(31))
_FACTORS: Final = (np.uint64(0xBF58476D1CE4E5B9), np.uint64(0x94D049BB133111EB))


def hash_texts(texts: Sequence[str]) -> HashArray:
    """Return one hash for each text."""
    if not texts:
        return np.zeros((0, 2), np.uint64)
    packed = np.array([_shorten(text) for text in texts], dtype=np.bytes_)
    width = -(-max(packed.dtype.itemsize, 1) // _WORD)
    words = packed.astype(f"S{width * _WORD}").view("<u8").reshape(len(texts), width).T.copy()
    positions = np.arange(width, dtype=np.uint64)[:, None]
    mixed = _mix(np.multiply.outer(_SEEDS, words) + positions)
    # Short texts are padded with zeros to the longest text of the batch. Ignore the padding, so
    # that a text's hash does not depend on the other texts.
    mixed *= words != 0
    return _mix(mixed.sum(1)).T


def hash_text(text: str) -> HashArray:
    """Return the hash of one text, as an array of shape (1, 2)."""
    return hash_texts([text])


def combine_hashes(*parts: HashArray | npt.NDArray[np.int64]) -> HashArray:
    """Combine several columns of hashes or integers into one hash for each row.

    The order of the columns affects the result.
    """
    lanes = np.empty((len(parts), len(parts[0]), 2), np.uint64)
    for index, part in enumerate(parts):
        lanes[index] = part.astype(np.uint64, copy=False).reshape(len(part), part.ndim)
    total: HashArray = np.zeros(2, np.uint64)
    for mixed in _mix(lanes + _SEEDS):
        total = _mix(total * _SEEDS + mixed)
    return total


def _shorten(text: str) -> bytes:
    data = text.encode("utf-8", "surrogatepass")
    return data if len(data) <= MAX_DIRECT_BYTES else hashlib.blake2b(data).digest()


def _mix(lanes: HashArray) -> HashArray:
    lanes = (lanes ^ (lanes >> _SHIFTS[0])) * _FACTORS[0]
    lanes = (lanes ^ (lanes >> _SHIFTS[1])) * _FACTORS[1]
    return np.asarray(lanes ^ (lanes >> _SHIFTS[2]), np.uint64)
