"""Verification and export of the log, for `mcs verify` and `mcs export`."""
