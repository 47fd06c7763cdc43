"""Tests that every later version keeps the public interface of released versions.

- `COMMIT.json` describes the interface of that commit (see `offers.py`).
- `program_of_COMMIT.py` is a program that a user could have written for that commit.

At a release, run `python -m tests.promises.offers > tests/promises/COMMIT.json`.
"""
