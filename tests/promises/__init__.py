"""Tests that every later version keeps the public interface of released versions.

- `COMMIT.json` describes the interface of that commit (see `offers.py`).
- `program_of_COMMIT.py` is a program that a user could have written for that commit.

At a release, run `python -m tests.promises.offers > tests/promises/COMMIT.json`, and add the commit
to `RELEASES`.
"""

RELEASES = ("5ecdc32", "459e564", "202b983", "e8f8c85")
"""The released commits, oldest first. The upgrade tests start from each of these commits."""
