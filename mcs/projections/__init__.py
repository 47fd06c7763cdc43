"""The state of the federation, folded from the events of the log.

This package is deterministic. It does no I/O and uses no randomness, and its only clock is the time
of the newest event. Every iteration order follows from the log. Each projection keeps a digest that
is cheap to update, so that replays can be compared.

Read `added_fields` before you change a struct that enters a digest.
"""
