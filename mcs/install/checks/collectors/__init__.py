"""Collects the facts for `mcs.install.checks` from API servers and from the log."""
